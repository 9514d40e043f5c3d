package queue

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// A follower is one of two nodes, with a queue that the test owns. Its share is one slot.
type follower struct {
	*network
	*Queue
	streams chan *peer[update]
	log     strings.Builder
}

func asFollower(t *testing.T, timeout time.Duration, test func(*testing.T, *follower)) {
	synctest.Test(t, func(t *testing.T) {
		f := &follower{network: &network{t: t}, streams: make(chan *peer[update], 100)}
		s := NewSet(slog.New(slog.NewTextHandler(&f.log, nil)))
		defer s.Close()
		s.Connect(func(ctx context.Context, node string) (io.ReadWriteCloser, error) {
			if node == "hangs" {
				f.streams <- nil
				<-ctx.Done()
				return nil, ctx.Err()
			}
			p, far := newPeer[update](t)
			f.streams <- p
			return far, nil
		})
		s.SetView(ownedBy("owner"))
		f.Queue = s.Open("q", "q")
		f.Configure(Settings{MaxConnections: 2, Size: 2, Timeout: timeout, Shared: true})
		test(t, f)
	})
}

// latest returns the last update about a request.
func latest(updates []update, r *request) (found update) {
	for _, u := range updates {
		if u.ID == r.id {
			found = u
		}
	}
	return found
}

func TestGrantIsForOneVersionOfARequest(t *testing.T) {
	asFollower(t, time.Minute, func(t *testing.T, f *follower) {
		r := f.send(f.Queue)
		owner := <-f.streams
		if u := latest(owner.say(), r); u.Version != 1 || u.Size != 2 || u.MaxAt != 2 || !u.waits() {
			t.Errorf("the first wait: %+v", u)
		}
		time.Sleep(8 * time.Millisecond)
		owner.say(grant(r.id, 7, 0), grant(r.id+1, 1, 0))
		f.want("waits", r)
		time.Sleep(2 * time.Millisecond)
		owner.say(grant(r.id, 1, 5), reply{ID: r.id, Version: 1, Result: resultGranted, At: 3, Waiting: 5})
		f.want("holds", r)
		if s := f.Status(); r.Destination() != 1 || s.RoundTripMs != 8 || s.Elsewhere != 5 || s.Scope != "cluster" {
			t.Errorf("at %d, with the status %+v", r.Destination(), s)
		}

		time.Sleep(30 * time.Millisecond)
		r.state = "waits"
		go func() { r.done <- r.Wait(t.Context(), at(3)) }()
		if u := latest(owner.say(), r); u.Version != 2 || u.Size != 0 || u.Age != 40*time.Millisecond || u.At != 0 {
			t.Errorf("a second wait keeps the position, and is never refused: %+v", u)
		}
		time.Sleep(16 * time.Millisecond)
		owner.say(grant(r.id, 2, 0))
		f.want("holds", r)
		r.Close()
		if u := latest(owner.say(), r); u.ID == 0 || u.Queue != "" {
			t.Errorf("after Close: %+v", u)
		}
		if s := f.Status(); s.RoundTripMs != 9 || s.HeldMs != 30 {
			t.Errorf("the status is %+v", s)
		}
	})
}

func TestFullQueueDoesNotWaitForAPausedOwner(t *testing.T) {
	asFollower(t, time.Minute, func(t *testing.T, f *follower) {
		a, b := f.send(f.Queue), f.send(f.Queue)
		c := f.send(f.Queue)
		owner := <-f.streams
		owner.say(reply{ID: a.id, Waiting: 9}, reply{ID: a.id, Paused: true, Waiting: 2})
		f.want("waits waits waits", a, b, c)
		updates := owner.say(reply{ID: a.id, Paused: true, Waiting: 3}, reply{ID: a.id, Paused: true, Waiting: 3})
		f.want("holds waits waits", a, b, c)
		if s := f.Status(); latest(updates, a).At != 1 || s.Elsewhere != 0 {
			t.Errorf("the owner has learnt %+v, and the status is %+v", updates, s)
		}
		wantMetrics(t, f.set, "alone q 1", "waiting q 2", "messages_total")
		owner.say(reply{ID: a.id})
		a.Close()
		f.want("waits waits", b, c)
		if log := f.log.String(); strings.Count(log, "does not serve it") != 1 || strings.Count(log, "serves it again") != 1 {
			t.Errorf("logged %s", log)
		}
	})
}

// A request's timeout may be shorter than the time after which a silent owner is given up.
func TestRequestDoesNotTimeOutBecauseOfASilentOwner(t *testing.T) {
	for _, tt := range []struct {
		timeout, heardAfter time.Duration // after the beginning of the wait; below 0: before it
		want                string
	}{{beat, -1, "holds"}, {beat, 0, "timeout"}, {3 * beat, beat, "timeout"}, {3 * beat, beat - 1, "holds"}} {
		asFollower(t, tt.timeout, func(t *testing.T, f *follower) {
			earlier := f.Enter()
			r := f.send(f.Queue)
			if tt.heardAfter >= 0 {
				time.Sleep(tt.heardAfter)
				(<-f.streams).say(reply{ID: earlier.id})
			}
			time.Sleep(tt.timeout - max(0, tt.heardAfter))
			f.want(tt.want, r)
		})
	}
}

func TestNodeRedialsASilentOwnerUntilItIsIdle(t *testing.T) {
	asFollower(t, time.Minute, func(t *testing.T, f *follower) {
		time.Sleep(time.Hour)
		r := f.send(f.Queue)
		began := time.Now()
		first := <-f.streams
		time.Sleep(waitTimeout - 1)
		f.want("waits", r)
		session := first.say()[0].Session
		time.Sleep(time.Nanosecond)
		f.want("holds", r)
		second := <-f.streams
		updates := second.say()
		if !first.hasEnded() || time.Since(began) != waitTimeout+beat+redial || updates[0].Session != session || latest(updates, r).At != 1 || updates[len(updates)-1].ID != 0 {
			t.Errorf("after %s, the second stream has %+v", time.Since(began), updates)
		}
		time.Sleep(waitTimeout)
		if second.hasEnded() {
			t.Error("the owner has not had its time on the second stream")
		}
		r.Close()
		time.Sleep(idleAfter - time.Since(began))
		synctest.Wait()
		if !f.Status().Alone {
			t.Error("the node has forgotten too early that it is alone")
		}
		time.Sleep(beat)
		synctest.Wait()
		if f.Status().Alone {
			t.Error("an idle queue is still alone")
		}
		for _, step := range []struct {
			after time.Duration
			links int
		}{{idleAfter, 1}, {beat, 0}} {
			time.Sleep(step.after)
			synctest.Wait()
			f.set.mu.Lock()
			if len(f.set.links) != step.links {
				t.Errorf("%d links after %s", len(f.set.links), time.Since(began))
			}
			f.set.mu.Unlock()
		}
	})
}

func TestDialHasALimit(t *testing.T) {
	asFollower(t, time.Minute, func(t *testing.T, f *follower) {
		f.set.SetView(ownedBy("hangs"))
		f.Enter()
		<-f.streams
		began := time.Now()
		<-f.streams
		if time.Since(began) != 2*waitTimeout+redial {
			t.Errorf("the second attempt has begun after %s", time.Since(began))
		}
	})
}

func TestRequestsMoveToANewOwner(t *testing.T) {
	asFollower(t, time.Minute, func(t *testing.T, f *follower) {
		waiting, holding := f.send(f.Queue), f.send(f.Queue)
		old := <-f.streams
		old.say(grant(holding.id, 1, 9))
		time.Sleep(waitTimeout - beat)
		f.set.SetView(ownedBy("next"))
		updates := slices.DeleteFunc((<-f.streams).say(), func(u update) bool { return u.ID == 0 })
		if last := updates[len(updates)-1]; last.ID != waiting.id || last.Version != 2 || latest(updates, holding).At != 1 {
			t.Errorf("the new owner must learn of places first: %+v", updates)
		}
		if u := latest(old.say(grant(waiting.id, 2, 0)), waiting); u.ID == 0 || u.Queue != "" {
			t.Errorf("the old owner has learnt %+v", u)
		}
		time.Sleep(waitTimeout - beat)
		f.want("waits holds", waiting, holding)
		if s := f.Status(); s.Owner != "next" || s.Alone || s.Elsewhere != 0 {
			t.Errorf("the status is %+v", s)
		}
	})
}

func TestShareHoldsUntilTheFirstOwnerAnswers(t *testing.T) {
	asFollower(t, time.Minute, func(t *testing.T, f *follower) {
		f.set.SetView(ownedBy())
		a, b := f.send(f.Queue), f.send(f.Queue)
		c := f.send(f.Queue)
		f.want("holds waits waits", a, b, c)
		if !f.Status().Alone {
			t.Error("a node without an owner is not alone")
		}
		f.set.SetView(ownedBy("owner"))
		a.Close()
		f.want("holds waits", b, c)
		f.set.SetView(View{Self: "self", Gateways: 1})
		f.want("holds", c)
		if f.Status().Alone {
			t.Error("the only gateway has a share")
		}
	})
}

func TestClosedSetUsesItsShare(t *testing.T) {
	asFollower(t, time.Minute, func(t *testing.T, f *follower) {
		a, b := f.send(f.Queue), f.send(f.Queue)
		f.set.Close()
		f.want("holds waits", a, b)
		if !(<-f.streams).hasEnded() {
			t.Error("the stream is open")
		}
	})
}

func TestOnlyALoneNodeNeedsNoOwner(t *testing.T) {
	for want, owners := range map[string][]string{"": {"self"}, "other": {"other"}, "second": {"self", "second"}} {
		v := ownedBy(owners...)
		v.Gateways = 1
		if got := v.ownerOf("q", "second").ID; got != want {
			t.Errorf("among %v: %q, want %q", owners, got, want)
		}
	}
	asFollower(t, time.Minute, func(_ *testing.T, f *follower) {
		f.set.SetView(View{Self: "self", Gateways: 1, Owners: []Node{{ID: "self"}}})
		a, b := f.send(f.Queue), f.send(f.Queue)
		c := f.send(f.Queue)
		f.set.SetView(ownedBy("owner"))
		a.Close()
		b.Close()
		f.want("waits", c)
	})
}

func TestStreamIsKeptWhileItsOwnerAnswers(t *testing.T) {
	asFollower(t, time.Hour, func(t *testing.T, f *follower) {
		first := f.send(f.Queue)
		owner := <-f.streams
		owner.say(grant(first.id, 1, 0))
		first.Close()
		time.Sleep(idleAfter / 2) // an owner says nothing without requests
		r := f.send(f.Queue)
		for range 2 * idleAfter / (2 * beat) {
			time.Sleep(2 * beat)
			owner.say(reply{ID: r.id})
		}
		if owner.hasEnded() || f.Status().Alone {
			t.Error("the node has given up on an owner that answers")
		}
		r.cancel()
		f.want("canceled", r)
		r.Close()
		time.Sleep(idleAfter + beat)
		if !owner.hasEnded() {
			t.Error("an idle stream is still open")
		}
	})
}

// Requests that arrived at the same time have the same age, and the owner keeps them in the order of their updates.
func TestNewStreamListsRequestsInTheirOrder(t *testing.T) {
	asFollower(t, time.Minute, func(t *testing.T, f *follower) {
		for range 20 {
			f.wait(f.Enter(), at(1))
		}
		(<-f.streams).conn.Close()
		var ids []uint64
		for _, u := range (<-f.streams).say() {
			if u.waits() {
				ids = append(ids, u.ID)
			}
		}
		if len(ids) != 20 || !slices.IsSorted(ids) {
			t.Errorf("the order is %v", ids)
		}
	})
}

// Nodes of different releases must choose the same owner.
func TestChoiceOfTheOwnerIsAFormat(t *testing.T) {
	v, got := ownedBy("a", "c", "e", "g"), ""
	for i := range 20 {
		got += v.ownerOf(fmt.Sprint("q", 7*i), "").ID
	}
	if want := "eagaacacgcggeacagece"; got != want {
		t.Errorf("the owners are %s, want %s", got, want)
	}
}
