package acme

import (
	"context"
	"encoding/json"
	"net/http"
	"path"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"grapevine/internal/base/sleep"
	"grapevine/kv"
)

// term is a time in which this node leads, and in which only the hosts of the configuration change. The terms of a
// node don't overlap.
type term struct {
	*Manager
	// running is done when Run must end. It is for work that must be completed after the term, such as storing a
	// certificate that has been issued.
	running   context.Context
	config    *Config // nil: there is none. Its Hosts are not current
	authority string
	http      http.RoundTripper
	queries   chan struct{} // has an element for each query of renewal information in progress
	refusal   *pause        // of the last registration of an account; guarded by the turn for allHosts

	mu        sync.Mutex               // guards the fields below
	turns     map[string]chan struct{} // see turn
	nextOrder time.Time                // see pace
}

// job is the goroutine that keeps the certificate of a host.
type job struct {
	cancel context.CancelFunc
	ended  chan struct{}
}

// lead obtains and renews certificates until leading is done, or a setting other than the hosts changes.
// config may be nil.
func (m *Manager) lead(running, leading context.Context, config *Config) {
	t := &term{
		Manager: m, running: running, config: config, authority: authorityOf(config),
		queries: make(chan struct{}, maxQueries), turns: map[string]chan struct{}{},
	}
	if config != nil {
		t.http = m.transport(config)
		defer (&http.Client{Transport: t.http}).CloseIdleConnections()
		if err := t.begin(); err != nil {
			m.o.Logger.Warn("can't begin to obtain certificates", "err", err)
			return
		}
		m.o.Logger.Info("obtaining and renewing certificates", "hosts", config.Hosts, "directory", config.directory())
	}
	jobs := map[string]job{}
	defer func() {
		t.assign(jobs, nil)
		for _, j := range jobs {
			<-j.ended
		}
	}()
	var cleaned time.Time
	for before := config; leading.Err() == nil; sleep.For(leading, poll) {
		now := m.latest.Load()
		if now.err != nil || !sameSettings(now.config, config) {
			return
		}
		var hosts []string
		if config != nil {
			hosts = now.config.Hosts
		}
		if ended := t.assign(jobs, hosts); ended || now.config != before || time.Since(cleaned) >= m.o.RenewCheck {
			t.cleanUp(hosts)
			before, cleaned = now.config, time.Now()
		}
	}
}

func sameSettings(a, b *Config) bool {
	if a == nil || b == nil {
		return a == b
	}
	first, second := *a, *b
	first.Hosts, second.Hosts = nil, nil
	return reflect.DeepEqual(first, second)
}

// begin deletes the challenges and locks of interrupted orders. It proposes this even if there are none, which makes no
// revision: afterwards, the store has all that earlier leaders have written.
func (t *term) begin() error {
	ops := []kv.Op{kv.DeleteRange(locksPrefix)}
	for _, authority := range t.authorities(serversPrefix) {
		ops = append(ops, kv.DeleteRange(serversPrefix+"/"+authority+strings.TrimSuffix(challengeFolder, "/")))
	}
	_, err := t.write(t.running, "end of interrupted orders", ops...)
	return err
}

// authorities returns the authorities that have keys under a prefix.
func (t *term) authorities(prefix string) (list []string) {
	for entry := range t.o.Store.View().Under(prefix) {
		if authority, _, _ := strings.Cut(strings.TrimPrefix(string(entry.Key), prefix+"/"), "/"); !slices.Contains(list, authority) {
			list = append(list, authority)
		}
	}
	return list
}

// assign starts a job for each host that has none, and cancels those of other hosts. A canceled job stays in jobs until
// it has ended, so that a host never has two. assign reports whether one has ended.
func (t *term) assign(jobs map[string]job, hosts []string) (ended bool) {
	for name, j := range jobs {
		select {
		case <-j.ended:
			delete(jobs, name)
			ended = true
		default:
			if _, wanted := slices.BinarySearch(hosts, name); !wanted {
				j.cancel()
			}
		}
	}
	var others []string
	for _, name := range hosts {
		if _, there := jobs[name]; there {
			continue
		}
		if others == nil {
			others = t.authorities(certificatesPrefix)
		}
		ctx, cancel := context.WithCancel(t.running)
		j, h := job{cancel, make(chan struct{})}, &host{term: t, name: name, key: certificateKey(t.authority, name)}
		jobs[name] = j
		go func(others []string) {
			defer close(j.ended)
			h.keep(ctx, others)
		}(others)
	}
	return ended
}

// expiredFor is how long a certificate or a pause is kept after it has expired.
const expiredFor = 24 * time.Hour

// cleanUp deletes the problems of hosts that are no longer configured. Once they have expired, it deletes pauses, and
// the certificates of such hosts and of other authorities.
func (t *term) cleanUp(hosts []string) {
	view, wanted := t.o.Store.View(), map[kv.Key]bool{}
	for _, name := range hosts {
		wanted[problemKey(name)], wanted[certificateKey(t.authority, name)] = true, true
	}
	var old []kv.Op
	for entry := range view.Under(problemsPrefix) {
		if !wanted[entry.Key] {
			old = append(old, kv.Delete(entry.Key))
		}
	}
	for entry := range view.Under(pausesPrefix) {
		var p pause
		if json.Unmarshal(entry.Value, &p) != nil || time.Since(p.Until) > expiredFor {
			old = append(old, kv.Delete(entry.Key))
		}
	}
	for entry := range view.Under(certificatesPrefix) {
		name, isCertificate := strings.CutSuffix(string(entry.Key), ".crt")
		if !isCertificate || wanted[kv.Key(name)] {
			continue
		}
		if p := t.readPair(view, kv.Key(name), pair{}); p.Certificate != nil && time.Since(p.TLS.Leaf.NotAfter) > expiredFor {
			old = append(old, kv.DeleteRange(path.Dir(name)))
		}
	}
	for ops := range slices.Chunk(old, 1000) { // within the limits of a transaction
		if _, err := t.write(t.running, "removal of old certificates and problems", ops...); err != nil {
			t.o.Logger.Warn("can't clean up after ACME", "err", err)
			return
		}
	}
}

// turn waits until nobody else has the turn for a name. The caller must call done, unless ctx has ended first.
func (t *term) turn(ctx context.Context, name string) (done func(), err error) {
	for {
		t.mu.Lock()
		taken := t.turns[name]
		if taken == nil {
			mine := make(chan struct{})
			t.turns[name] = mine
			t.mu.Unlock()
			return func() {
				t.mu.Lock()
				defer t.mu.Unlock()
				delete(t.turns, name)
				close(mine)
			}, nil
		}
		t.mu.Unlock()
		select {
		case <-taken:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// A term begins orderBurst orders at once, and then one in each orderEvery.
const (
	orderBurst = 10
	orderEvery = time.Second
)

// pace waits until another order may begin. It returns false if ctx is done first.
func (t *term) pace(ctx context.Context) bool {
	t.mu.Lock()
	wait := max(time.Until(t.nextOrder), -(orderBurst-1)*orderEvery)
	t.nextOrder = time.Now().Add(wait + orderEvery)
	t.mu.Unlock()
	return sleep.For(ctx, wait)
}
