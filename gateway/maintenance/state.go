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
)

// State has the maintenances of a node. It outlives tables. Its methods for local maintenances and Use must not be
// called concurrently.
type State struct {
	// OfGateway and OfCluster are the steps of all routes. OfCluster needs Exchange.Cluster.
	OfGateway, OfCluster exchange.Step

	keeper  Keeper
	now     func() time.Time
	local   map[string]*window      // by cluster
	windows atomic.Pointer[Windows] // of the live table, or nil
	recent  atomic.Pointer[Windows] // keeps the counts of windows readable after they are switched off
	changed notify.Signal
}

// New returns a State without maintenances. now returns the time with which their ends are compared.
func New(keeper Keeper, now func() time.Time) *State {
	m := &State{keeper: keeper, now: now, local: map[string]*window{}}
	m.OfGateway = exchange.Step{Name: "maintenance", Request: func(x *exchange.Exchange) bool { return m.admit(x, "") }}
	m.OfCluster = exchange.Step{Name: "cluster maintenance", Request: func(x *exchange.Exchange) bool { return m.admit(x, x.Cluster) }}
	return m
}

// Use puts the maintenances of a plan and the local ones into effect, and returns them.
func (m *State) Use(p *plan.Plan, now time.Time) *Windows {
	ws := newWindows(p, maps.Values(m.local), m.windows.Load(), now)
	if ws != nil {
		ws.now = m.now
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

// Keeps reports whether a maintenance keeps a request from a cluster, and returns the id that the maintenance has: the id of the
// cluster or the route, or "" for the whole gateway.
func (m *State) Keeps(x *exchange.Exchange, cluster string) (id string, keeps bool) {
	if w := m.holding(x, cluster); w != nil {
		return w.cluster, true
	}
	return "", false
}

// RefusesSome reports whether a maintenance keeps any clients from the cluster of a request.
func (m *State) RefusesSome(x *exchange.Exchange) bool {
	ws := m.windows.Load()
	return ws != nil && (ws.ActiveFor(x.Cluster, m.now()) || ws.ActiveForRoute(x.Route, m.now()))
}

// admit refuses a request while its cluster is under maintenance, or the whole gateway if cluster is empty. In a
// dry run, the request continues, so that Explain can describe the next steps.
func (m *State) admit(x *exchange.Exchange, cluster string) bool {
	ws := m.windows.Load()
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

func (w *window) explainRefusal(route string) string {
	what := "cluster " + w.cluster
	if w.cluster == "" {
		what = "the whole gateway"
	}
	if w.local {
		what += ", on this node,"
	}
	text := fmt.Sprintf("Route %s matches, but %s is under maintenance.", route, what)
	if w.spec.Hold > 0 {
		text += fmt.Sprintf(" The request first waits up to %s for its end.", w.spec.Hold)
	}
	return text
}

// setting returns the command that ends the window.
func (w *window) setting() string {
	command := strings.TrimSpace("agent maintenance off " + w.cluster)
	if w.local {
		return "this node's maintenance mode; " + command + " --local ends it"
	}
	return strings.TrimSuffix("gateway/maintenance/"+w.cluster, "/") + "; " + command + " ends it"
}
