package login

import (
	"sync"
	"time"

	"grapevine/internal/base/ttlcache"
)

// outcome is what is known about a session.
type outcome struct {
	// session is its newest state.
	session *session
	// ended means that the provider has rejected this state's refresh token, or has been down for too long.
	ended bool
}

// renewal is a request to the provider that is in progress. Its result may be read once done is closed.
type renewal struct {
	done   chan struct{}
	result outcome
}

// sessionKey identifies a session through all its renewals.
type sessionKey struct{ purpose, id string }

// maxKnown is the approximate size of the outcomes that a node remembers, in bytes.
const maxKnown = 32 << 20

// renewals remembers the newest state of sessions. A browser sends an older cookie until it has received the response with
// the new one, and that response can be lost. Many providers end a session if a refresh token is used twice.
type renewals struct {
	mu      sync.Mutex // guards the fields below
	running map[sessionKey]*renewal
	known   ttlcache.Cache[sessionKey, outcome]
}

// newest returns the newest known state of a session, which may be s itself.
func (r *renewals) newest(key sessionKey, s *session) outcome {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.later(key, outcome{session: s})
}

// later returns o, or the remembered outcome if that is newer. The caller holds r.mu.
func (r *renewals) later(key sessionKey, o outcome) outcome {
	known, ok := r.known.Peek(key)
	switch {
	case !ok || known.session.Round < o.session.Round:
		return o
	case known.session.Round > o.session.Round, known.ended, !o.ended && known.session.Renew > o.session.Renew:
		return known
	}
	return o
}

// learn remembers an outcome.
func (r *renewals) learn(key sessionKey, o outcome) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.keep(key, o)
}

func (r *renewals) keep(key sessionKey, o outcome) {
	o = r.later(key, o)
	r.known.Put(key, o, o.session.size(), time.Time{})
}

// start returns the renewal of a session that is in progress. If there is none and the newest state of the session is due,
// it calls refresh in a new goroutine. Otherwise it returns that state and nil.
func (r *renewals) start(key sessionKey, s *session, due func(*session) bool, refresh func(*session) outcome) (outcome, *renewal) {
	r.mu.Lock()
	defer r.mu.Unlock()
	known := r.later(key, outcome{session: s})
	if known.ended || !due(known.session) {
		return known, nil
	}
	running := r.running[key]
	if running != nil {
		return known, running
	}
	running = &renewal{done: make(chan struct{})}
	if r.running == nil {
		r.running = map[sessionKey]*renewal{}
	}
	r.running[key] = running
	// The goroutine ends within renewalTimeout. It outlives the request, because a new refresh token must not be lost.
	go func() {
		defer close(running.done)
		running.result = refresh(known.session)
		r.mu.Lock()
		defer r.mu.Unlock()
		r.keep(key, running.result)
		delete(r.running, key)
	}()
	return known, running
}

// forget drops what is known about a session.
func (r *renewals) forget(key sessionKey) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.known.Delete(key)
}
