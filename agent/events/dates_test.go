package events

import (
	"errors"
	"fmt"
	"testing"
	"time"
)

const wrongDate = 100 * 24 * time.Hour

func TestDeliveryWithWrongDateIsGivenUp(t *testing.T) {
	simulate(t, 1, func(s *simulation) {
		s.respondWith(errors.New("refused"))
		e := Event{ID: "ahead", Resolves: "ahead", Kind: CanaryAborted, Time: time.Now().Add(wrongDate), Deliveries: map[string]Delivery{"ops": {State: Pending}}}
		s.nodes[0].recorder.update(func(j journal) journal { return j.add([]entry{{Event: e, Problem: e.Kind}}) })
		for _, want := range []string{Pending, Failed} {
			s.see(giveUpAfter/2 + time.Minute)
			if got := s.nodes[0].list().Events[0].Deliveries["ops"].State; got != want {
				s.t.Errorf("got %s, want %s", got, want)
			}
		}
	})
}

// historian is a Gateway with fixed decisions.
type historian struct {
	Gateway
	decisions []Event
}

func (h historian) Decisions() []Event { return h.decisions }

func TestDecisionsAfterWrongDate(t *testing.T) {
	now := time.Now()
	decision := func(id string, age time.Duration) Event {
		return Event{ID: id, Resolves: id, Kind: CanaryAborted, Time: now.Add(-age)}
	}
	ahead, trimmed, fresh := decision("ahead", -wrongDate), decision("trimmed", 2*time.Minute), decision("fresh", 0)
	entries := []entry{{Event: ahead}, {Event: trimmed}}
	for i := range maxEvents {
		entries = append(entries, entry{Event: decision(fmt.Sprint(i), time.Minute)})
	}
	r := New(Options{Gateway: historian{decisions: []Event{fresh, trimmed, ahead}}})
	r.update(func(j journal) journal { return j.add(entries) })
	if got := newReporter(r).decisions(); len(got) != 1 || got[0].ID != fresh.ID {
		t.Errorf("got %+v, want only the fresh verdict", got)
	}
}
