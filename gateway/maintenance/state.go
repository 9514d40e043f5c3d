package maintenance

import (
	"fmt"
	"maps"
	"net/netip"
	"strings"
	"sync/atomic"
	"time"

	"grapevine/gateway/errcode"
	"grapevine/gateway/exchange"
	"grapevine/gateway/plan"
	"grapevine/internal/base/notify"
	"grapevine/kv/keyscope"
)

// State holds the maintenances that are in effect on a node: the shared maintenances from the store, and the local maintenances of
// this node alone. It outlives route tables. The gateway calls Use for each new table, and requests pass the steps OfGateway and
// OfCluster. Use and the methods for local maintenances must not be called concurrently.
type State struct {
	// OfGateway is the step that applies a maintenance of the whole gateway to a request, and OfCluster the step that applies a
	// maintenance of the request's cluster. All routes share them. Exchange.Cluster must be set before OfCluster runs.
	OfGateway, OfCluster exchange.Step

	keeper  Keeper
	now     func() time.Time
	local   map[string]*window      // the maintenances of this node alone, by cluster
	windows atomic.Pointer[Windows] // the windows of the live table, or nil
	recent  atomic.Pointer[Windows] // keeps the counts of windows readable after they are switched off
	changed notify.Signal           // notified by each call of Use
}

// New returns a State without maintenances. now is the clock that decides whether a maintenance has reached its end.
func New(keeper Keeper, now func() time.Time) *State {
	m := &State{keeper: keeper, now: now, local: map[string]*window{}}
	m.OfGateway = exchange.Step{Name: "maintenance", Request: func(x *exchange.Exchange) bool { return m.admit(x, "") }}
	m.OfCluster = exchange.Step{Name: "cluster maintenance", Request: func(x *exchange.Exchange) bool { return m.admit(x, x.Cluster) }}
	return m
}

// Use puts the maintenances of a plan into effect, together with the local maintenances. It returns their windows, or nil if there
// are none.
func (m *State) Use(p *plan.Plan, now time.Time) *Windows {
	ws := newWindows(p, maps.Values(m.local), m.windows.Load(), now)
	if ws != nil {
		ws.now = m.now
		ws.forReads = ws.withoutAllowedReads()
		m.remember(ws)
	}
	m.windows.Store(ws)
	m.changed.Notify()
	return ws
}

// Refuses reports whether the maintenance of a cluster keeps a client out.
func (m *State) Refuses(cluster string, client netip.Addr) bool {
	ws := m.windows.Load()
	return ws != nil && ws.refusing(cluster, client, m.now()) != nil
}

// Keeps reports whether a maintenance prevents a request from being sent to a cluster. id tells which maintenance does: it is the
// id of the cluster or of the route, or "" for the whole gateway.
func (m *State) Keeps(x *exchange.Exchange, cluster string) (id string, keeps bool) {
	if w := m.holding(x, cluster); w != nil {
		return w.cluster, true
	}
	return "", false
}

// RefusesSome reports whether the cluster or the route of a request is under maintenance, even if this request's client is allowed.
func (m *State) RefusesSome(x *exchange.Exchange) bool {
	ws := m.windows.Load().For(x)
	return ws != nil && (ws.ActiveFor(x.Cluster, m.now()) || ws.ActiveForRoute(x.Route, m.now()))
}

// admit implements both steps. If cluster, or for "" the whole gateway, is under maintenance, it responds with the refusal and
// returns false. It lets the request continue if the client is allowed, if the maintenance holds requests instead, and in a dry
// run, so that Explain can describe the next steps.
func (m *State) admit(x *exchange.Exchange, cluster string) bool {
	ws := m.windows.Load().For(x)
	if ws == nil {
		return true
	}
	now := m.now()
	w := ws.refusingRequest(x, cluster, now)
	switch {
	case w == nil:
		return true
	case x.DryRun != nil:
		x.DryRun.GovernedBy(w.setting())
		errcode.Maintenance.Predict(x, w.explainRefusal(x.Route))
		return true
	case w.spec.Hold > 0: // it waits when it is forwarded, after all access checks
		return true
	default:
		w.refuse(x, now)
		return false
	}
}

// explainRefusal returns the text with which a dry run explains that the window refuses or holds a request of the route.
func (w *window) explainRefusal(route string) string {
	what := "cluster " + w.cluster
	if w.cluster == "" {
		what = "the whole gateway"
	}
	if w.local {
		what += ", on this node,"
	}
	text := fmt.Sprintf("Route %s matches, but %s is under maintenance.", route, what)
	if w.spec.AllowReads {
		text += " Only reads are served."
	}
	if w.spec.Hold > 0 {
		text += fmt.Sprintf(" The request first waits up to %s for its end.", w.spec.Hold)
	}
	return text
}

// setting tells a user where the window is configured, and which command ends it.
func (w *window) setting() string {
	command := strings.TrimSpace("agent maintenance off " + w.cluster)
	if w.local {
		return "this node's maintenance mode; " + command + " --local ends it"
	}
	if w.isPlanned() {
		command += " --planned"
	}
	return keyscope.WindowKey(w.cluster, w.isPlanned()) + "; " + command + " ends it"
}
