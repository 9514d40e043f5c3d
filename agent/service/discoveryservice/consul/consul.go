// Package consul finds the instances of a service in Consul, with blocking queries on /v1/health/service.
//
// # Settings
//
// [Options] lists the variables. Certificates are always verified, and redirects are not followed. With ACLs, the token needs
//
//	service "NAME" { policy = "read" }
//	node_prefix "" { policy = "read" }
//
// # Instances
//
// An instance's ID is NODE/SERVICE-ID. Its address is the address of the service, or else the address of its node. A hostname is resolved
// at least every 30 s, to its lowest address, IPv4 first. The service's meta keys "version" and "region" set these fields.
//
// An instance whose checks pass is healthy with Weights.Passing, and one with a warning is healthy with Weights.Warning. An
// instance is unhealthy if a check is critical, as while it or its node is in maintenance. An instance without a port or
// an address is left out, and one whose hostname can't be looked up is unresolved. Both are reported as [discovery.EntryErrors].
//
// # Empty lists and errors
//
// Queries are consistent, so a Consul without a leader causes an error, not an old list.
//
// Consul doesn't reject a token that lacks permissions: it omits instances. A list that Consul marks as filtered is an error.
// But Consul before 1.11 marks none, and no version marks the lists for requests without a token. So an empty list counts only if
// Consul confirms the permissions above, and the list is still empty afterwards. Unmarked lists that lack only the instances
// of forbidden nodes can't be recognized.
//
// A Consul that has lost its data has no instances until its agents register them again. So for two minutes after a failure
// has ended or the index has gone back, an empty list is an error, unless the last list was empty too.
//
// # Limits
//
// A response has at most 64 MiB. After a burst of five changes, a service is read at most twice a second. Consul accepts 200
// connections from an address by default, so 128 services have a blocking query, and at most 16 other requests are in
// progress. Further services are polled every 2 s, with at most 100 polls a second in all.
package consul

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"grapevine/agent/service/discoveryservice/watches"
	"grapevine/gateway/discovery"
	"grapevine/internal/base/sleep"
)

const (
	maxBlocking = 128
	maxShort    = 16
	// maxWait ends a blocking query. It limits how long a dead connection, a changed permission and a new address of a
	// hostname go unnoticed.
	maxWait      = 30 * time.Second
	pollInterval = 2 * time.Second
	pollSpacing  = 10 * time.Millisecond
	readInterval = 500 * time.Millisecond
	readBurst    = 5
)

// Target selects a service.
type Target struct {
	Service    string
	Tag        string // empty: all instances
	Datacenter string // empty: the datacenter of the agent
}

// Resolver looks up hostnames. [net.Resolver] implements it.
type Resolver interface {
	LookupNetIP(ctx context.Context, network, host string) ([]netip.Addr, error)
}

// Source implements [discovery.Source].
type Source struct {
	*client
	watches               *watches.Group
	blocking, short, turn watches.Slots
}

// New returns a source. It reads CAFile, but doesn't contact Consul. It returns [ErrNotConfigured] if Address is empty.
func New(o Options) (*Source, error) {
	o.Settle = cmp.Or(o.Settle, discovery.SettleTime)
	if o.Resolver == nil {
		o.Resolver = systemResolver{}
	}
	c, err := newClient(o)
	if err != nil {
		return nil, err
	}
	return &Source{
		client: c, watches: watches.NewGroup(),
		blocking: make(watches.Slots, maxBlocking), short: make(watches.Slots, maxShort), turn: make(watches.Slots, 1),
	}, nil
}

// Watch implements [discovery.Source].
func (s *Source) Watch(target Target, report discovery.Report) (stop func()) {
	w := &watch{source: s, target: target, report: report}
	return s.watches.Go(func(ctx context.Context) {
		discovery.Follow(ctx, w.session, func(err error) bool {
			w.fail(err)
			w.interrupted = true
			return s.awaitTurn(ctx)
		})
	})
}

// Close implements [discovery.Source].
func (s *Source) Close() {
	s.watches.Close()
	s.http.CloseIdleConnections()
}

// awaitTurn spaces the polls and retries of all watches. It returns false if ctx is done.
func (s *Source) awaitTurn(ctx context.Context) bool {
	if s.turn.Take(ctx) != nil {
		return false
	}
	defer s.turn.Release()
	return sleep.For(ctx, pollSpacing)
}

// watch is the state of one Watch. Only its goroutine uses it.
type watch struct {
	source *Source
	target Target
	report discovery.Report

	index       uint64    // of the last response
	nodes       []string  // of the last list
	empty       bool      // the last list was empty
	withheld    bool      // the last response was empty, and came before settled
	interrupted bool      // there was a failure since the last response
	settled     time.Time // from when an empty list is believed
	nextRead    time.Time // when the rate limit would allow a read if there were no bursts
}

func (w *watch) fail(err error) {
	w.report(nil, fmt.Errorf("service %q in Consul at %s: %w", w.target.Service, w.source.Address, err))
}

func (w *watch) session(ctx context.Context) error {
	if slices.Contains([]string{"", ".", ".."}, w.target.Service) {
		return errors.New("not the name of a service")
	}
	var wait time.Duration // 0 unless this watch has a slot for blocking queries
	for {
		if err := w.update(ctx, wait); err != nil {
			return err
		}
		if wait > 0 || w.source.blocking.TryTake() {
			if wait == 0 {
				defer w.source.blocking.Release()
			}
			wait = maxWait
			if w.withheld {
				wait = min(wait, max(time.Until(w.settled), time.Millisecond))
			}
			w.limitRate(ctx)
		} else if sleep.For(ctx, pollInterval) {
			w.source.awaitTurn(ctx)
		}
	}
}

func (w *watch) limitRate(ctx context.Context) {
	if now := time.Now(); w.nextRead.Before(now) {
		w.nextRead = now
	}
	w.nextRead = w.nextRead.Add(readInterval)
	sleep.For(ctx, time.Until(w.nextRead)-readBurst*readInterval)
}

// update reads and reports the list once. If wait is above 0, it waits that long for a change.
func (w *watch) update(ctx context.Context, wait time.Duration) error {
	entries, err := w.read(ctx, wait)
	if err == nil && len(entries) == 0 {
		if err = w.source.checkPermissions(ctx, w.target, w.nodes); err == nil {
			entries, err = w.read(ctx, 0) // the permissions may be newer than the first response
		}
	}
	if err != nil {
		return err
	}
	w.withheld = len(entries) == 0 && !w.empty && time.Now().Before(w.settled)
	if w.withheld {
		w.fail(fmt.Errorf("no instances after a failure or a restart of Consul; waiting up to %v for them to be registered again", w.source.Settle))
		return nil
	}
	list, err := instances(ctx, w.source.Resolver, entries)
	if ctx.Err() != nil { // it has made the lookups fail
		return ctx.Err()
	}
	w.empty, w.nodes = len(entries) == 0, nodesOf(entries)
	w.report(list, err)
	return nil
}

func (w *watch) read(ctx context.Context, wait time.Duration) ([]entry, error) {
	// An index of 0 would never block.
	entries, index, err := w.source.health(ctx, w.target, max(w.index, 1), wait)
	if err != nil {
		return nil, err
	}
	if w.interrupted || index < w.index {
		w.settled = time.Now().Add(w.source.Settle)
	}
	w.index, w.interrupted = index, false
	return entries, nil
}
