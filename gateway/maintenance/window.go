// Package maintenance has the maintenance windows of a node, and their responses.
//
// During a maintenance, new requests get 503 or wait (see Await), and requests in flight are ended after a grace period (see
// EndOverdue). Maintenances are part of the routing table. When one changes, clusters, connections and breakers are
// kept. Each node ends a maintenance itself, even if the cluster accepts no writes. agent/cluster deletes
// the key later.
package maintenance

import (
	"cmp"
	"iter"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"grapevine/gateway/exchange"
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/kv"
)

// DefaultRetryAfter and DefaultGrace apply if a maintenance doesn't set retryAfter or grace.
const (
	DefaultRetryAfter = 30 * time.Second
	DefaultGrace      = 30 * time.Second
)

// window is a maintenance that is switched on. It is active from spec.From until spec.Until, where those are set. It is immutable
// except for its tally.
type window struct {
	cluster string // empty: the whole gateway
	local   bool   // it applies to this node alone
	spec    *spec.Maintenance
	allow   []netip.Prefix // the clients that are still served

	rev kv.Rev    // revision of the key; zero for a local window
	by  string    // who has written the key
	at  time.Time // when it was written

	pending bool // it is planned, and had not begun when its table was built

	began time.Time // when it took effect on this node; the grace period counts from then
	tally *tally
}

// tally counts the effects of a window. It is kept when the window's value changes.
type tally struct {
	turnedAway atomic.Int64 // requests that got 503 without being sent
	held       atomic.Int64 // requests that have waited
	waiting    atomic.Int64 // requests that are waiting now for the window to end
	ended      atomic.Int64 // exchanges ended after the grace period
}

// Windows are the maintenances that are switched on in one route table. The pointer is nil if there are none.
type Windows struct {
	now       func() time.Time // the clock with which the ends of the windows are compared
	list      []*window        // sorted by cluster, the whole gateway first; a local window follows the shared ones
	all       []*window        // the windows for the whole gateway
	byCluster map[string][]*window
	// ofRoute is true for an id whose maintenance applies to the route with that id, because the route's backends have been replaced
	// with other clusters. ActiveForRoute has an example.
	ofRoute map[string]bool
	// forReads has the windows without allowReads, or is nil.
	forReads *Windows
}

// newWindows returns the windows of a plan and this node's local windows. A window that is still active in previous keeps its tally
// and its start. previous may be nil.
func newWindows(p *plan.Plan, local iter.Seq[*window], previous *Windows, now time.Time) *Windows {
	ws := &Windows{byCluster: map[string][]*window{}, ofRoute: map[string]bool{}}
	for key, v := range p.Results.Under(plan.MaintenanceKey) {
		if w := windowOf(p, key, v); w != nil {
			ws.add(w, previous, now)
		}
	}
	for w := range local {
		copied := *w
		ws.add(&copied, previous, now)
	}
	if len(ws.list) == 0 {
		return nil
	}
	for id := range ws.byCluster {
		ws.ofRoute[id] = p.IsMaintainedAsRoute(id)
	}
	slices.SortStableFunc(ws.list, func(a, b *window) int { return strings.Compare(a.cluster, b.cluster) })
	return ws
}

// windowOf returns the window that a key defines, or nil if it is switched off or has no valid version.
func windowOf(p *plan.Plan, key string, v *plan.Result) *window {
	if v.Good == nil || !v.Good.Value.(*spec.Maintenance).Enabled {
		return nil
	}
	w := newWindow(plan.MaintainedCluster(key), v.Good.Value.(*spec.Maintenance))
	w.rev, w.pending = v.Good.Rev, w.spec.IsAhead(p.Clock)
	if entry, there := p.View.Get(kv.Key(key)); there && entry.ModRev == v.Good.Rev {
		w.by, _ = kv.AuthorOf(entry.By)
		w.at = entry.At
	}
	return w
}

func newWindow(cluster string, m *spec.Maintenance) *window {
	w := &window{cluster: cluster, spec: m, tally: new(tally)}
	for _, client := range m.Allow {
		w.allow = append(w.allow, client.Prefix())
	}
	return w
}

// add appends w to ws. If an earlier version of w is still active in previous, w takes over its start and its tally.
func (ws *Windows) add(w *window, previous *Windows, now time.Time) {
	w.began = now
	if old := previous.same(w); old != nil && old.active(previous.now()) {
		w.tally = old.tally
		closesReads := old.spec.AllowReads && !w.spec.AllowReads // those in flight have had no grace period yet
		if !old.pending && !closesReads {
			w.began = old.began
		}
	}
	ws.index(w)
}

// index appends w to the lists of ws.
func (ws *Windows) index(w *window) {
	ws.list = append(ws.list, w)
	if w.cluster == "" {
		ws.all = append(ws.all, w)
	} else {
		ws.byCluster[w.cluster] = append(ws.byCluster[w.cluster], w)
	}
}

// same returns the window in ws that is an earlier version of w, or nil. ws may be nil.
func (ws *Windows) same(w *window) *window { return ws.find(w.cluster, w.local, w.isPlanned()) }

// find returns one of the up to three windows of a cluster, or nil. ws may be nil.
func (ws *Windows) find(cluster string, local, planned bool) *window {
	if ws == nil {
		return nil
	}
	for _, w := range ws.list {
		if w.cluster == cluster && w.local == local && w.isPlanned() == planned {
			return w
		}
	}
	return nil
}

// refusing returns an active window of the cluster that does not admit the client, or nil. Of several, it returns the window with the
// shortest hold. If cluster is empty, it checks the windows of the whole gateway.
func (ws *Windows) refusing(cluster string, client netip.Addr, now time.Time) (found *window) {
	if ws == nil {
		return nil
	}
	list := ws.all
	if cluster != "" {
		list = ws.byCluster[cluster]
	}
	for _, w := range list {
		if w.active(now) && !w.admits(client) && (found == nil || w.spec.Hold < found.spec.Hold) {
			found = w
		}
	}
	return found
}

// refusingRequest returns the window that refuses or holds a request to a cluster, or nil. Unlike refusing, it also considers a
// maintenance that applies to the request's route (see ofRoute).
func (ws *Windows) refusingRequest(x *exchange.Exchange, cluster string, now time.Time) *window {
	found := ws.refusing(cluster, x.Request.Client, now)
	if ws == nil || cluster == "" || !ws.ofRoute[x.Route] {
		return found
	}
	if w := ws.refusing(x.Route, x.Request.Client, now); w != nil && (found == nil || w.spec.Hold < found.spec.Hold) {
		return w
	}
	return found
}

// ActiveForRoute reports whether a maintenance applies to a route now, although the route no longer uses the cluster with its id.
// For example, the route shop is put into maintenance, and its backends are then replaced with the cluster shop-v2. The maintenance
// of shop keeps applying to the route.
func (ws *Windows) ActiveForRoute(route string, now time.Time) bool {
	return ws != nil && ws.ofRoute[route] && slices.ContainsFunc(ws.byCluster[route], func(w *window) bool { return w.active(now) })
}

// ActiveFor reports whether a cluster is under maintenance now, even if some clients are admitted.
func (ws *Windows) ActiveFor(cluster string, now time.Time) bool {
	active := func(w *window) bool { return w.active(now) }
	return ws != nil && (slices.ContainsFunc(ws.all, active) || slices.ContainsFunc(ws.byCluster[cluster], active))
}

// active reports whether the window has begun, and has not ended.
func (w *window) active(now time.Time) bool {
	return !now.Before(w.spec.From.Time) && (w.spec.Until.IsZero() || now.Before(w.spec.Until.Time))
}

// admits reports whether a client is still served during the maintenance. A client without a known address is not
// served.
func (w *window) admits(client netip.Addr) bool {
	client = client.Unmap().WithZone("") // ranges have no zones
	return slices.ContainsFunc(w.allow, func(net netip.Prefix) bool { return net.Contains(client) })
}

// overdue returns the end of the grace period.
func (w *window) overdue() time.Time {
	grace := DefaultGrace
	if w.spec.Grace != nil {
		grace = time.Duration(*w.spec.Grace)
	}
	return w.began.Add(grace)
}

// retryAfter returns how long a client should wait before it tries again: the configured time, but no longer than the window lasts,
// and at least a second.
func (w *window) retryAfter(now time.Time) time.Duration {
	after := cmp.Or(time.Duration(w.spec.RetryAfter), DefaultRetryAfter)
	if !w.spec.Until.IsZero() {
		after = min(after, w.spec.Until.Sub(now))
	}
	return max(after, time.Second)
}
