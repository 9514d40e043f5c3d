package queue

import (
	"encoding/json"
	"io"
	"log/slog"
	"net"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// A peer is the test's end of a stream, from which it reads messages of type T.
type peer[T any] struct {
	conn  net.Conn
	read  chan T
	ended chan struct{}
}

func newPeer[T any](t *testing.T) (*peer[T], io.ReadWriteCloser) {
	near, far := net.Pipe()
	t.Cleanup(func() { near.Close() })
	p := &peer[T]{conn: near, read: make(chan T, 1000), ended: make(chan struct{})}
	go func() {
		defer close(p.ended)
		readEach(near, func(message T) bool {
			p.read <- message
			return true
		})
	}()
	return p, far
}

// say sends messages, and returns those that have arrived since the last call.
func (p *peer[T]) say(messages ...any) (got []T) {
	for _, message := range messages {
		json.NewEncoder(p.conn).Encode(message)
	}
	synctest.Wait()
	for len(p.read) > 0 {
		got = append(got, <-p.read)
	}
	return got
}

func (p *peer[T]) hasEnded() bool {
	synctest.Wait()
	select {
	case <-p.ended:
		return true
	default:
		return false
	}
}

func wantReplies(t *testing.T, got []reply, want ...reply) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Fatalf("the replies are %+v, want %+v", got, want)
	}
}

func ownedBy(ids ...string) View {
	v := View{Self: "self", Gateways: 2}
	for _, id := range ids {
		v.Owners = append(v.Owners, Node{ID: id, Name: id, Region: id})
	}
	return v
}

// asOwner runs a test in fake time with a set that has owned all queues for long.
func asOwner(t *testing.T, test func(*testing.T, *Set)) {
	synctest.Test(t, func(t *testing.T) {
		s := NewSet(slog.New(slog.DiscardHandler))
		defer s.Close()
		s.SetView(ownedBy("self"))
		time.Sleep(2 * settle)
		test(t, s)
	})
}

func connect(t *testing.T, s *Set, first ...any) *peer[reply] {
	p, far := newPeer[reply](t)
	go s.Serve(far)
	p.say(first...)
	return p
}

// asks is the update of a request that waits for the only place.
func asks(id, version uint64, size int, age time.Duration) update {
	return update{ID: id, Version: version, Queue: "q", Size: size, Age: age, state: state{Wants: []Destination{1}, MaxAt: 1}}
}

func holds(id, version uint64) update {
	return update{ID: id, Version: version, Queue: "q", state: state{At: 1}}
}

func grant(id, version uint64, waiting int) reply {
	return reply{ID: id, Version: version, Result: resultGranted, At: 1, Waiting: waiting}
}

func TestRepliesOfAnOwner(t *testing.T) {
	asOwner(t, func(t *testing.T, s *Set) {
		p := connect(t, s, update{Session: "s"})
		wantReplies(t, p.say(asks(1, 1, 1, 0)), grant(1, 1, 0))
		wantReplies(t, p.say(asks(1, 1, 1, 0)))
		wantReplies(t, p.say(asks(2, 1, 1, 0)), reply{ID: 2, Waiting: 1})
		wantReplies(t, p.say(asks(3, 1, 1, 0)), reply{ID: 3, Version: 1, Result: resultFull, Waiting: 1})
		wantReplies(t, p.say(asks(4, 1, 0, time.Hour)), reply{ID: 4, Waiting: 2})
		// A request that already waits keeps its position, although the queue is full.
		wantReplies(t, p.say(asks(2, 2, 1, 2*time.Hour)), reply{ID: 2, Waiting: 2})
		wantReplies(t, p.say(update{ID: 5, Queue: "q"}), reply{ID: 5, Waiting: 2})
		wantReplies(t, p.say(update{ID: 5, Version: 1, Queue: "q"}, update{ID: 9}))
		wantReplies(t, p.say(update{ID: 1}), grant(4, 1, 1))
		wantReplies(t, p.say(update{ID: 4}), grant(2, 2, 0))
		time.Sleep(beat)
		wantReplies(t, p.say(), reply{ID: 2})
		p.say(update{ID: 2}, update{ID: 3}, update{ID: 5})
		s.owner.mu.Lock()
		defer s.owner.mu.Unlock()
		if len(s.owner.queues) != 0 || s.owner.sessions["s"].weight != 0 {
			t.Errorf("without requests: %v, %+v", s.owner.queues, s.owner.sessions["s"])
		}
	})
}

func TestNewStreamReplacesTheRequestsOfItsSession(t *testing.T) {
	asOwner(t, func(t *testing.T, s *Set) {
		old := connect(t, s, update{Session: "s"}, update{}, holds(1, 1), holds(2, 1), asks(3, 1, 0, time.Hour))
		other := connect(t, s, update{Session: "other"}, asks(1, 1, 0, 0))
		p := connect(t, s, update{Session: "s"}, holds(2, 1), update{})
		if !old.hasEnded() || p.hasEnded() {
			t.Fatal("only the old stream must end")
		}
		wantReplies(t, other.say())
		p.say(update{ID: 2})
		wantReplies(t, other.say(), grant(1, 1, 0))
	})
}

func TestRequestWithoutAStreamReceivesNoPlace(t *testing.T) {
	asOwner(t, func(t *testing.T, s *Set) {
		p := connect(t, s, update{Session: "s"}, holds(1, 1), asks(2, 1, 0, 0))
		connect(t, s, update{Session: "gone"}, asks(1, 1, 0, time.Hour)).conn.Close()
		synctest.Wait()
		wantReplies(t, p.say(update{ID: 1}), grant(2, 1, 0))
	})
}

func TestOwnerEndsSilentStreams(t *testing.T) {
	for after, said := range map[time.Duration][]any{
		2 * waitTimeout: nil,
		waitTimeout:     {update{Session: "s"}, update{}, holds(1, 1)},
		2 * idleAfter:   {update{Session: "s"}, update{}},
	} {
		asOwner(t, func(t *testing.T, s *Set) {
			began := time.Now()
			<-connect(t, s, said...).ended
			synctest.Wait()
			if time.Since(began) != after || len(s.owner.sessions)+len(s.owner.queues) != 0 {
				t.Errorf("ended after %s, want %s; left: %v, %v", time.Since(began), after, s.owner.sessions, s.owner.queues)
			}
		})
	}
}

func TestLimitsOfAStream(t *testing.T) {
	for _, excess := range []int{0, 1} {
		name := strings.Repeat("n", maxName+excess)
		for what, said := range map[string][]any{
			"session":      {update{Session: name}},
			"queue":        {update{Session: "s"}, update{ID: 1, Queue: name}},
			"region":       {update{Session: "s"}, update{ID: 1, Queue: "q", Region: name}},
			"destinations": {update{Session: "s"}, update{ID: 1, Queue: "q", state: state{Wants: make([]Destination, maxDestinations+excess)}}},
		} {
			asOwner(t, func(t *testing.T, s *Set) {
				if connect(t, s, said...).hasEnded() != (excess > 0) {
					t.Errorf("%s, %d above its limit", what, excess)
				}
			})
		}
		for what, fill := range map[string]func(*session){
			"weight":  func(s *session) { s.weight = maxWeight - requestWeight - 8 + excess },
			"replies": func(s *session) { s.stream.replies = make([]reply, maxWeight/requestWeight-1+excess) },
		} {
			asOwner(t, func(t *testing.T, s *Set) {
				s.owner.mu.Lock()
				defer s.owner.mu.Unlock()
				unread := s.owner.attach("s", &stream{end: func() {}, wake: make(chan struct{}, 1)})
				fill(unread)
				if !unread.receive(asks(1, 1, 0, 0)) || unread.receive(asks(2, 1, 0, 0)) != (excess == 0) {
					t.Errorf("%s, %d above its limit", what, excess)
				}
			})
		}
	}
}

func TestNewOwnerPausesAndRefusesNothing(t *testing.T) {
	asOwner(t, func(t *testing.T, s *Set) {
		s.SetView(ownedBy("other"))
		p := connect(t, s, update{Session: "s"}, asks(1, 1, 1, 0))
		wantReplies(t, p.say(asks(2, 1, 1, 0)), reply{ID: 2, Waiting: 2, Paused: true})
		time.Sleep(beat / 2)
		s.SetView(ownedBy("self"))
		time.Sleep(settle - time.Millisecond)
		wantReplies(t, slices.Compact(p.say()), reply{ID: 1, Waiting: 2, Paused: true})
		time.Sleep(time.Millisecond)
		wantReplies(t, p.say(), grant(1, 1, 1))
	})
}

func TestOwnerFollowsTheRegionOfTheLatestUpdate(t *testing.T) {
	asOwner(t, func(t *testing.T, s *Set) {
		s.SetView(ownedBy("self", "other"))
		time.Sleep(2 * settle)
		s.SetView(ownedBy("other", "self"))
		if len(s.owner.views) != 2 {
			t.Errorf("%d views are kept, want the last two", len(s.owner.views))
		}
		p := connect(t, s, update{Session: "s"})
		u := asks(1, 1, 0, 0)
		u.Region = "other"
		wantReplies(t, p.say(u), reply{ID: 1, Waiting: 1, Paused: true})
		u = asks(2, 1, 0, 0)
		u.Region = "self"
		wantReplies(t, p.say(u), grant(1, 1, 0), reply{ID: 2, Waiting: 1})
	})
}

func TestCloseForgetsTheSessions(t *testing.T) {
	asOwner(t, func(t *testing.T, s *Set) {
		p := connect(t, s, update{Session: "s"}, holds(1, 1))
		s.Close()
		if !p.hasEnded() || len(s.owner.sessions)+len(s.owner.queues) != 0 {
			t.Errorf("left: %v, %v", s.owner.sessions, s.owner.queues)
		}
	})
}

func TestNewStreamGivesItsNodeNewTime(t *testing.T) {
	asOwner(t, func(t *testing.T, s *Set) {
		connect(t, s, update{Session: "s"}, holds(1, 1))
		time.Sleep(waitTimeout - 1)
		p := connect(t, s, update{Session: "s"})
		time.Sleep(waitTimeout - 1)
		if p.hasEnded() {
			t.Error("the session has ended")
		}
	})
}
