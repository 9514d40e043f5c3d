package usageservice

import (
	"crypto/rand"
	"fmt"
	"slices"
	"strings"
	"time"

	"grapevine/agent/events"
	"grapevine/gateway/limit/usage"
	"grapevine/internal/base/escape"
)

const (
	// batchEvery is the pause between two searches for callers that have reached a threshold.
	batchEvery = 10 * time.Second
	// namesInText is the number of callers that the text of an event names. Its field callers has all.
	namesInText = 5
)

// Announcer turns the callers that have reached a threshold of their quota into events. It is not safe for concurrent use.
type Announcer struct {
	searched time.Time
}

// Events returns new events, which the caller must record: no node returns them again. hide replaces the values
// of variables, which the source of a caller may contain.
func (a *Announcer) Events(quotas *usage.Quotas, hide func(string) string) (list []events.Event) {
	if len(quotas.Rules()) == 0 || time.Since(a.searched) < batchEvery {
		return nil
	}
	a.searched = time.Now()
	for _, b := range slices.Backward(quotas.Crossings()) { // the newest event comes first
		list = append(list, eventOf(b, quotas.Now(), hide))
	}
	return list
}

func eventOf(b *usage.Batch, now time.Time, hide func(string) string) events.Event {
	e := events.Event{ID: strings.ToLower(rand.Text()), Time: now, Kind: events.QuotaWarning, Subject: events.Subject{Policy: b.Policy}}
	if b.Percent == 100 {
		e.Kind = events.QuotaExhausted
	}
	for _, c := range b.Callers {
		switch name := escape.Line(c.Name); {
		case c.Kind == usage.All:
			e.Callers = append(e.Callers, "all callers")
		case c.Realm != "":
			e.Callers = append(e.Callers, c.Kind.String()+" "+name+" of "+escape.Line(hide(c.Source())))
		case c.Kind == usage.Consumer:
			e.Callers = append(e.Callers, name)
		default:
			e.Callers = append(e.Callers, c.Kind.String()+" "+name)
		}
	}
	slices.Sort(e.Callers)
	names := escape.CutList(e.Callers, namesInText)
	e.Text = fmt.Sprintf("%d %% of the quota %s (%d requests in %s) used by %s", b.Percent, b.Policy, b.Limit, b.Period, names)
	return e
}
