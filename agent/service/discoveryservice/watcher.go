// Package discoveryservice is one node's part in watching the services that clusters discover.
//
// Nodes don't vote on who watches. They are ordered by id, and each decides from the copies of the lists that it sees:
//
//   - A node that is configured for a source watches a service unless a node before it has the current list.
//   - A node stores a copy unless another live node stores a better one. So a list outlives the node that found it.
//   - A node waits for its turn before it begins either, so that usually only one does.
//
// docs/design/services.md#discovery has the reasons.
package discoveryservice

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"grapevine/gateway/discovery"
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/internal/base/notify"
	"grapevine/internal/base/xslices"
	"grapevine/kv"
	"grapevine/kv/ephemeral"
)

const (
	// turn is how much longer each node waits than the one before it, up to maxTurns times.
	turn     = time.Second
	maxTurns = 30
	// meetTime is how long a node waits after it first needs a source, to learn which others are configured for it.
	meetTime = 250 * time.Millisecond
	// firstReportTime is how long a watch may take to report a list that another node has already reported.
	firstReportTime = 2 * time.Second
	// tick is the interval at which the services that wait for a time are checked.
	tick = 100 * time.Millisecond
	// retryTime is the pause after a source could not be opened, or a list could not be stored.
	retryTime = 5 * time.Second
	// rewordTime is how long the text of a problem stays, because some errors differ at each attempt.
	rewordTime = 10 * time.Second
	// maxKeys leaves a fifth of a node's ephemeral keys to announcements and health checks.
	maxKeys = ephemeral.MaxKeys * 4 / 5
)

// candidatePrefix begins the keys PREFIX{source}/{nodeId}, by which nodes say that they are configured for a source.
const candidatePrefix = "gateway/nodes/discoverers/"

// Source is a discovery.Source for the field discover of clusters.
type Source = discovery.Source[*spec.Discover]

// ErrNotConfigured is the error of Options.Open for a source that the node has no address for.
var ErrNotConfigured = errors.New("the source is not configured")

// Options describe the node. All fields are required.
type Options struct {
	Node  kv.OwnerID
	Store *kv.Store
	// Open returns the source with a name that spec.Discover.Source returns. It is called when a cluster first needs it.
	Open func(name string) (Source, error)
	// Gateways returns the ids of the live nodes with a gateway.
	Gateways func() []kv.OwnerID
	// Refuses reports whether only an operator may make an address a destination.
	Refuses func(netip.AddrPort) bool
	Logger  *slog.Logger
}

// Watcher watches services, and stores their lists. Its methods are safe for concurrent use.
type Watcher struct {
	o    Options
	own  *kv.Own
	wake chan struct{} // has a value while the inbox may not be empty

	// inbox is separate from mu, because sources and the gateway must not wait.
	inbox   sync.Mutex // guards changes, baseline and reports
	changes map[string]*plan.Discovery
	// baseline has, by cluster, the services that other nodes need while this node serves the values of a canary.
	baseline map[string]*spec.Discover
	reports  map[*watch]report

	mu       sync.Mutex // guards the fields below, and all sources and targets
	stopped  bool
	sources  map[string]*source
	targets  map[discovery.Location]*target
	clusters map[string]*target   // by id
	kept     map[string]time.Time // plan.Discovery.KeptUntil, by id
	waiting  map[*target]bool     // those that must be decided again at the next tick
	keys     int                  // of all targets
}

// source is a system that some cluster uses.
type source struct {
	name       string
	since      time.Time
	configured bool
	open       Source       // nil before it could be opened
	candidates []kv.OwnerID // the live nodes that are configured for it, sorted
	targets    map[*target]bool
	position   int // of this node among all gateways, during one step; -1: unknown
}

// watch is one call of Source.Watch.
type watch struct {
	target   *target
	stop     func()
	began    time.Time
	reported bool // one of its lists was accepted
}

type report struct {
	instances []discovery.Instance
	err       error
}

// New returns a watcher that does nothing until Run.
func New(o Options) *Watcher {
	return &Watcher{
		o: o, wake: make(chan struct{}, 1), changes: map[string]*plan.Discovery{}, reports: map[*watch]report{}, kept: map[string]time.Time{},
		sources: map[string]*source{}, targets: map[discovery.Location]*target{}, clusters: map[string]*target{}, waiting: map[*target]bool{},
	}
}

// SetCluster takes what the live table knows about a cluster's service; nil: it discovers none. It does not block.
func (w *Watcher) SetCluster(id string, d *plan.Discovery) { w.post(func() { w.changes[id] = d }) }

// baselineSuffix follows the id of a cluster in the version that other nodes serve. Ids contain no slash.
const baselineSuffix = "/baseline"

// SetBaseline takes, by cluster, the services that other nodes need while this one serves a canary's values. The node
// treats them like its own, because it may be the only one that is configured for their source. It does not block.
func (w *Watcher) SetBaseline(services map[string]*spec.Discover) {
	w.post(func() {
		for id := range w.baseline {
			w.changes[id+baselineSuffix] = nil
		}
		w.baseline = services
	})
}

// readBaseline adds the services of SetBaseline to changes. No table follows their copies, so it reads them from the store.
func (w *Watcher) readBaseline(services map[string]*spec.Discover, changes map[string]*plan.Discovery) {
	for id, service := range services {
		d := &plan.Discovery{Spec: service, At: discovery.Locate(service.String())}
		var known *discovery.List
		if t := w.targets[d.At]; t != nil {
			known = t.served
		}
		d.Copies, d.List = d.At.Read(w.o.Store.View(), known)
		changes[id+baselineSuffix] = d
	}
}

func (w *Watcher) post(add func()) {
	w.inbox.Lock()
	add()
	w.inbox.Unlock()
	notify.Wake(w.wake)
}

// Run works until ctx is done. While no cluster discovers its destinations, it only waits.
func (w *Watcher) Run(ctx context.Context) (err error) {
	if w.own, err = w.o.Store.Own(w.o.Node); err != nil {
		return err
	}
	defer w.Stop()
	var ticked <-chan time.Time
	for due := false; ; {
		changed := w.o.Store.Changed()
		used, waits := w.step(due)
		if !used {
			changed = nil
		}
		if waits && ticked == nil {
			ticked = time.After(tick)
		}
		due = false
		select {
		case <-w.wake:
		case <-changed:
		case <-ticked:
			ticked, due = nil, true
		case <-ctx.Done():
			return nil
		}
	}
}

// Stop ends all watches for good, and lets other nodes take over at once. The copies stay for the next start.
func (w *Watcher) Stop() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.stopped = true
	for _, s := range w.sources {
		w.close(s)
	}
}

// step handles what has happened since the last one. It reports whether any source is used, and whether a tick is needed.
func (w *Watcher) step(ticked bool) (used, waits bool) {
	w.inbox.Lock()
	changes, baseline, reports := w.changes, w.baseline, w.reports
	w.changes, w.reports = map[string]*plan.Discovery{}, map[*watch]report{}
	w.inbox.Unlock()

	w.mu.Lock()
	defer w.mu.Unlock()
	if w.stopped {
		return false, false
	}
	now, due := time.Now(), map[*target]bool{}
	if ticked {
		due, w.waiting = w.waiting, due
	}
	w.readBaseline(baseline, changes)
	for id, d := range changes {
		w.setCluster(id, d, due, now)
	}
	for from, r := range reports {
		if t := from.target; t.watch == from {
			t.receive(r, w.o.Refuses, now)
			due[t] = true
		}
	}
	for _, s := range w.sources {
		s.position = -1
		if w.readCandidates(s) {
			maps.Copy(due, s.targets)
		}
	}
	for t := range due {
		if len(t.clusters) == 0 {
			w.drop(t)
		} else if w.decide(t, now) {
			w.waiting[t] = true
		}
	}
	return len(w.sources) > 0, len(w.waiting) > 0
}

// setCluster adds the targets that a changed cluster affects to due.
func (w *Watcher) setCluster(id string, d *plan.Discovery, due map[*target]bool, now time.Time) {
	if t := w.clusters[id]; t != nil {
		t.clusters = slices.DeleteFunc(t.clusters, func(other string) bool { return other == id })
		delete(w.clusters, id)
		delete(w.kept, id)
		due[t] = true
	}
	if d == nil {
		return
	}
	t := w.targets[d.At]
	if t == nil {
		t = &target{spec: d.Spec, at: d.At, source: w.source(d.Spec.Source(), now)}
		w.targets[d.At], t.source.targets[t] = t, true
		if i := slices.IndexFunc(d.Copies, func(c discovery.Copy) bool { return c.Owner == w.o.Node }); i >= 0 { // from before a restart
			t.keys, t.found, w.keys = []kv.Key{d.At.Head(w.o.Node)}, d.Copies[i].Found, w.keys+1
		}
	}
	t.clusters, w.clusters[id], due[t] = append(t.clusters, id), t, true
	t.others = xslices.Without(d.Copies, func(c discovery.Copy) bool { return c.Owner == w.o.Node || c.Orphaned })
	t.served = d.List
	w.kept[id] = d.KeptUntil
	if d.List.After(t.list) {
		t.list = d.List
	}
}

// source returns a source. If it is new, the node finds out whether it is configured for it, and tells the others.
func (w *Watcher) source(name string, now time.Time) *source {
	if s := w.sources[name]; s != nil {
		return s
	}
	s := &source{name: name, since: now, targets: map[*target]bool{}}
	w.sources[name] = s
	s.configured = !errors.Is(w.open(s), ErrNotConfigured) // a watch reports other errors
	if !s.configured {
		w.withdraw(w.candidateKey(s)) // from before a restart
	} else if err := w.own.Put(w.candidateKey(s), []byte("{}")); err != nil {
		w.o.Logger.Error("can't tell other nodes that this one is configured for a source", "source", name, "err", err)
	}
	return s
}

func (w *Watcher) open(s *source) error {
	if s.open != nil {
		return nil
	}
	opened, err := w.o.Open(s.name)
	if err == nil {
		s.open = opened
	}
	return err
}

func (w *Watcher) candidateKey(s *source) kv.Key {
	return kv.Key(candidatePrefix + s.name + "/" + string(w.o.Node))
}

// candidatesOf returns the live nodes that are configured for a source, sorted.
func candidatesOf(view kv.View, source string) (live []kv.OwnerID) {
	for entry := range view.Under(candidatePrefix + source) {
		if !entry.Own.Orphaned {
			live = append(live, entry.Own.Owner)
		}
	}
	slices.Sort(live)
	return live
}

// readCandidates reports whether they have changed.
func (w *Watcher) readCandidates(s *source) bool {
	live := candidatesOf(w.o.Store.View(), s.name)
	changed := !slices.Equal(live, s.candidates)
	s.candidates = live
	return changed
}

// delay returns how long this node leaves a service to the nodes before it. Configured nodes come first.
func (w *Watcher) delay(s *source) time.Duration {
	if s.position < 0 {
		s.position, _ = slices.BinarySearch(s.candidates, w.o.Node)
		if !s.configured {
			s.position = len(s.candidates)
			for _, node := range w.o.Gateways() {
				if node < w.o.Node && !s.has(node) {
					s.position++
				}
			}
		}
	}
	return time.Duration(min(s.position, maxTurns)) * turn
}

// has reports whether a node is alive and configured for the source.
func (s *source) has(node kv.OwnerID) bool {
	_, found := slices.BinarySearch(s.candidates, node)
	return found
}

// drop forgets a target that no cluster uses.
func (w *Watcher) drop(t *target) {
	t.unwatch()
	w.discard(t)
	delete(w.targets, t.at)
	delete(w.waiting, t)
	delete(t.source.targets, t)
	if len(t.source.targets) == 0 {
		w.close(t.source)
	}
}

func (w *Watcher) close(s *source) {
	w.withdraw(w.candidateKey(s))
	if s.open != nil {
		s.open.Close()
	}
	delete(w.sources, s.name)
}

func (w *Watcher) withdraw(keys ...kv.Key) { _ = w.own.Withdraw(keys...) } // withdrawing can't fail
