package credentials

import (
	"context"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
)

// waiters records which checks a queue starts and refuses.
type waiters struct {
	*queue
	started, refused []string
}

func (w *waiters) add(ctx context.Context, client, name string) {
	go func() {
		if w.enter(ctx, networkOf(netip.MustParseAddr(client)), name == "suspect") {
			w.started = append(w.started, name)
		} else {
			w.refused = append(w.refused, name)
		}
	}()
	synctest.Wait()
}

func (w *waiters) next() {
	w.leave()
	synctest.Wait()
}

func TestQueueOfPasswordChecks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &waiters{queue: newQueue(1)}
		w.add(t.Context(), "10.0.0.1", "first")
		for range maxWaiting + 24 {
			w.add(t.Context(), "10.0.0.1", "suspect")
		}
		if len(w.refused) != 24 {
			t.Errorf("%d checks were refused, want 24", len(w.refused))
		}
		w.add(t.Context(), "10.0.0.1", "older")
		w.add(t.Context(), "10.0.0.1", "newer")
		w.add(t.Context(), "2001:db8::1", "other")
		w.add(t.Context(), "2001:db8::2", "same network")
		gone, leave := context.WithCancel(t.Context())
		w.add(gone, "10.0.0.1", "gone")
		leave()
		synctest.Wait()
		for range 5 {
			w.next()
		}
		if want := []string{"first", "newer", "same network", "older", "other", "suspect"}; !slices.Equal(w.started, want) {
			t.Errorf("started %v, want %v", w.started, want)
		}
		for range maxWaiting { // the other suspects, and the end of the last one
			w.next()
		}
		if len(w.started) != 5+maxWaiting || w.free != 1 || len(w.lines[0].waiting)+len(w.lines[1].waiting)+len(w.lines[0].turns)+len(w.lines[1].turns) != 0 {
			t.Errorf("at the end: %d started, %+v", len(w.started), w.queue)
		}
	})
}

func TestClientThatLeavesLosesItsTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &waiters{queue: newQueue(1)}
		w.add(t.Context(), "10.0.0.1", "first")
		gone, leave := context.WithCancel(t.Context())
		w.add(gone, "10.0.0.2", "gone")
		w.add(t.Context(), "::ffff:10.0.0.3", "older")
		w.add(t.Context(), "10.0.0.3", "newer")
		leave()
		synctest.Wait()
		for range 3 {
			w.next()
		}
		if !slices.Equal(w.started, []string{"first", "newer", "older"}) || w.free != 1 || len(w.lines[0].waiting) != 0 {
			t.Errorf("started %v: %+v", w.started, w.queue)
		}
	})
}

// overtaken is a context that has ended, and lets something happen to its check just before it says so.
type overtaken struct {
	context.Context
	before func()
}

func (o overtaken) Done() <-chan struct{} {
	o.before()
	return o.Context.Done()
}

// If a check's turn and its client's end come together, select may take either. Neither may lose or add a place.
func TestClientLeavesAtItsTurn(t *testing.T) {
	gone, cancel := context.WithCancel(t.Context())
	cancel()
	client := networkOf(netip.MustParseAddr("10.0.0.1"))
	for range 100 {
		q := newQueue(0)
		if q.enter(overtaken{gone, q.leave}, client, false) {
			q.leave()
		}
		if q.free != 1 {
			t.Fatalf("%d places after a check was started, want 1", q.free)
		}
		q = newQueue(0)
		displace := func() {
			for range maxWaiting {
				q.lines[0].add(client)
			}
		}
		if q.enter(overtaken{gone, displace}, client, false) || len(q.lines[0].waiting[client]) != maxWaiting {
			t.Fatalf("after a check was displaced: %+v", q)
		}
	}
}
