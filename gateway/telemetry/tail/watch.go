package tail

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"sync"
	"time"

	"grapevine/gateway/auth/credentials"
)

const (
	// maxWatchers is the number of watchers that a node serves.
	maxWatchers = 16
	// lease is how long a watcher that does not poll is kept, for example because its node has crashed.
	lease = 10 * time.Second
)

var errWatchers = fmt.Errorf("the node already serves %d watchers; end one of them", maxWatchers)

// watchers are by id. The map is immutable.
type watchers map[string]*watcher

// watcher has a uniform sample of the requests that have matched since the last poll (Vitter's algorithm R).
type watcher struct {
	matcher
	limit  int
	expiry *time.Timer

	mu     sync.Mutex // guards the fields below
	seen   int
	sample []*Record
}

func (w *watcher) offer(o outcome) {
	consumer, _ := credentials.ConsumerOf(o.x)
	if !w.matches(o.x.Route, o.x.CorrelationID, consumer, o.status, o.x.Request.Client) {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.seen++
	if len(w.sample) < w.limit {
		w.sample = append(w.sample, o.record())
	} else if at := rand.N(w.seen); at < w.limit {
		w.sample[at] = o.record()
	}
}

// poll returns the requests since the last poll. The first poll for an id begins to watch.
func (r *Recorder) poll(id string, m matcher, limit int) (Batch, error) {
	r.watching.Lock()
	defer r.watching.Unlock()
	all := r.copyWatchers()
	w := all[id]
	if w == nil {
		if len(all) >= maxWatchers {
			return Batch{}, errWatchers
		}
		all[id] = &watcher{matcher: m, limit: limit, expiry: time.AfterFunc(lease, func() { r.unwatch(id) })}
		r.watchers.Store(&all)
		return Batch{}, nil
	}
	w.expiry.Reset(lease)
	w.mu.Lock()
	defer w.mu.Unlock()
	b := Batch{Requests: w.sample, Dropped: w.seen - len(w.sample)}
	w.sample, w.seen = nil, 0
	return b, nil
}

func (r *Recorder) unwatch(id string) {
	r.watching.Lock()
	defer r.watching.Unlock()
	all := r.copyWatchers()
	if w := all[id]; w != nil {
		w.expiry.Stop()
	}
	delete(all, id)
	if len(all) == 0 {
		r.watchers.Store(nil)
	} else {
		r.watchers.Store(&all)
	}
}

func (r *Recorder) copyWatchers() watchers {
	if all := r.watchers.Load(); all != nil {
		return maps.Clone(*all)
	}
	return watchers{}
}
