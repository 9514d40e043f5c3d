package gateway

import (
	"cmp"
	"maps"
	"net"
	"net/netip"
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"grapevine/gateway/errcode"
	"grapevine/gateway/errcode/failure"
	"grapevine/gateway/exchange"
	"grapevine/gateway/http1"
	"grapevine/gateway/http2"
	"grapevine/gateway/limit/rate"
	"grapevine/gateway/spec"
	"grapevine/gateway/telemetry/metric"
)

// A listener is an address on which a node accepts requests. The default listeners are http and https; all others are "named". Once any
// listener is configured, each listener gets a shallow copy of the table, in which the listener's settings replace those of
// gateway/config/. All copies share the routes. docs/design/configuration.md#listeners has the design.

// listenerState is what the listeners keep across tables.
type listenerState struct {
	listenerRequests *prometheus.CounterVec
}

// listenerTable is the part of a Table that concerns listeners.
type listenerTable struct {
	// listeners has each listener's copy of the table, by name. It is nil if no listener is configured, and in the copies themselves.
	listeners map[spec.ListenerName]*Table
	// loginRoutes counts the routes with auth.login by listener.
	loginRoutes map[spec.ListenerName]int
	// listener is the state of the listener that this copy of the table belongs to. It is nil in the original table.
	listener *listener
}

// listener is the state that only a listener's copy of the table has.
type listener struct {
	invalid bool // its settings are invalid, so it serves no route
	*listenerCounts
}

// listenerCounts counts a listener's requests by status class, and its connections. Each table passes it on to the next for as long as
// the listener is configured.
type listenerCounts struct {
	byClass     [len(classes)]prometheus.Counter
	connections rate.Connections // used if the listener's settings replace the limits of gateway/config/edge
}

// Finished counts a finished request by its status class. It implements exchange.Hook.
func (c *listenerCounts) Finished(x *exchange.Exchange, _ error) {
	c.byClass[x.Response.Status/100%len(classes)].Inc()
}

func (g *Gateway) listenersFeature() feature {
	g.listenerRequests = metric.Counter("grapevine_listener_requests_total", "Requests, by listener and status class. Only nodes with named listeners or settings for a listener have this metric.", "listener", "class")
	return feature{
		count: (*compiler).countLogins,
		begin: func(c *compiler) { c.loginRoutes = c.previous.loginRoutes },
		install: func(t *Table) {
			for name := range cmp.Or(g.Table(), t).listeners {
				if t.listeners[name] == nil {
					g.listenerRequests.DeletePartialMatch(prometheus.Labels{"listener": string(name)})
				}
			}
			g.secureListeners(t)
		},
		metrics: metric.List{g.listenerRequests},
	}
}

// copyForListeners makes each listener's copy of the new table. It must be called when the table is otherwise complete.
func (c *compiler) copyForListeners() {
	planned := c.plan.Settings.Listeners
	if planned == nil {
		return
	}
	copies, subjects := map[spec.ListenerName]*Table{}, c.https.SubjectHeaders(c.plan.Settings)
	for _, name := range append(slices.Collect(maps.Keys(planned)), spec.ListenerHTTP, spec.ListenerHTTPS) {
		if l, has := planned[name]; name.IsDefault() || l.Address != "" {
			copies[name] = c.copyFor(name, cmp.Or(l.Spec, &spec.Listener{}), subjects)
			copies[name].listener.invalid = has && l.Spec == nil
		}
	}
	if plain := planned[spec.ListenerHTTP].Spec; plain == nil || plain.ClientCertificates == nil {
		plain, secure := copies[spec.ListenerHTTP], copies[spec.ListenerHTTPS]
		plain.https.CloseLike(&secure.https, planned[spec.ListenerHTTPS].Spec)
		plain.listener.invalid = plain.listener.invalid || secure.listener.invalid
	}
	c.listeners = copies
}

// copyFor returns a copy of the new table with the settings s of the listener name.
func (c *compiler) copyFor(name spec.ListenerName, s *spec.Listener, subjects []string) *Table {
	g, t, before := c.gateway, new(*c.Table), c.previous.listeners[name]
	t.inner = exchange.Chain(exchange.HandlerFunc(t.dispatch), g.middleware...)
	if before != nil {
		t.listener = &listener{listenerCounts: before.listener.listenerCounts}
	} else {
		t.listener = &listener{listenerCounts: &listenerCounts{}}
		for i, class := range classes {
			t.listener.byClass[i] = g.listenerRequests.WithLabelValues(string(name), class)
		}
	}
	if !name.IsDefault() {
		t.https.Redirect = nil // it leads to the listener https, which has other routes
	}
	t.https.ReplaceWith(s, subjects)
	t.useTrust(s)
	t.probes = c.probesOn(name)
	if s.Edge != nil {
		var previous *rate.Edge
		if before != nil && before.edge != c.previous.edge {
			previous = before.edge
		}
		t.edge, t.clientLimits.MaxConnections = c.newEdge(name, s.Edge, &t.listener.connections, previous), s.Edge.MaxConnections
	}
	return t
}

// on returns the table that serves the requests of a listener, or nil if the table has no listener of that name.
func (t *Table) on(name spec.ListenerName) *Table {
	if t.listeners == nil && name.IsDefault() {
		return t
	}
	return t.listeners[name]
}

// enter records in x which listener has received the request, and returns that listener's table, or nil if the listener is unknown or t
// is nil. The name "" means http or https, depending on the request's scheme.
func (t *Table) enter(x *exchange.Exchange, name spec.ListenerName) *Table {
	name = cmp.Or(name, defaultListener(x.Request.Scheme == "https"))
	x.Request.Listener = string(name)
	if t == nil || t.listeners == nil && name.IsDefault() {
		return t
	}
	if t = t.listeners[name]; t != nil {
		x.OnFinish(t.listener.listenerCounts)
	}
	return t
}

func defaultListener(usesTLS bool) spec.ListenerName {
	if usesTLS {
		return spec.ListenerHTTPS
	}
	return spec.ListenerHTTP
}

// refuseInvalidListener rejects a request and returns true if the settings of its listener are invalid. Such a listener serves nothing,
// because the invalid settings may have been meant to restrict access.
func (t *Table) refuseInvalidListener(x *exchange.Exchange) bool {
	if t.listener == nil || !t.listener.invalid {
		return false
	}
	failure.Unavailable(x, errcode.RouteQuarantined, "The settings of this listener are not valid, so all clients are rejected.")
	return true
}

// countLogins updates loginRoutes for a route that enters (n is 1) or leaves (n is -1) the table.
func (c *compiler) countLogins(r *route, n int) {
	if s := r.configured().planned.Spec; usesLogin(s) {
		counts := map[spec.ListenerName]int{}
		maps.Copy(counts, c.loginRoutes) // the previous table shares the map
		for _, name := range s.ServedOn() {
			if counts[name] += n; counts[name] == 0 {
				delete(counts, name)
			}
		}
		c.loginRoutes = counts
	}
}

// servesLogins reports whether the gateway answers the paths that belong to logins on the request's listener. A named listener has these
// paths if one of its routes uses a login. http and https both have them if a route on either uses a login, or if no route at all does.
func (t *Table) servesLogins(r *exchange.Request) bool {
	name := spec.ListenerName(r.Listener)
	if len(t.loginRoutes) == 0 || t.loginRoutes[name] > 0 {
		return len(t.loginRoutes) > 0 || name.IsDefault()
	}
	return name.IsDefault() && t.loginRoutes[spec.ListenerHTTP]+t.loginRoutes[spec.ListenerHTTPS] > 0
}

// ListenerStatus is a named listener that the configuration asks a node to open.
type ListenerStatus struct {
	Name    spec.ListenerName
	Address spec.ListenerURL
	// Stored is set if the address comes from the store, and not from the node's own files or Options.Listeners.
	Stored bool
}

// Listeners returns the named listeners, sorted by name.
func (t *Table) Listeners() (all []ListenerStatus) {
	for name, l := range t.plan.Settings.Listeners {
		if l.Address != "" {
			all = append(all, ListenerStatus{name, l.Address, l.Stored})
		}
	}
	slices.SortFunc(all, func(a, b ListenerStatus) int { return cmp.Compare(a.Name, b.Name) })
	return all
}

// ListenerServer returns the HTTP server for a named listener, as Table.Listeners lists them. The server's requests get 503 while the
// live table lacks that listener.
func (g *Gateway) ListenerServer(name spec.ListenerName) *http1.Server {
	limits := func() http1.Limits {
		if t := g.tableOn(name); t != nil {
			return t.clientLimits
		}
		return g.Limits()
	}
	handler := exchange.HandlerFunc(func(x *exchange.Exchange) { g.serveOn(name, x) })
	refuse := func(x *exchange.Exchange, p exchange.Problem) { g.refuseOn(name, x, p) }
	return &http1.Server{
		Handler: handler, Cooperative: len(g.middleware) == 0, Refuse: refuse, KeepAlive: g.KeepAlive, Limits: limits, Logger: g.logger,
		ProxyProtocol: func(peer netip.Addr) bool { return g.proxyProtocolOn(name, peer) },
		HTTP2:         &http2.Server{Handler: handler, Refuse: refuse, Limits: limits, KeepAlive: g.KeepAlive, Logger: g.logger},
		Reserve:       &g.upstreams.Reserve,
	}
}

// ListenTLS returns a listener that accepts TLS connections on l, with the settings of a named listener.
func (g *Gateway) ListenTLS(name spec.ListenerName, l net.Listener) net.Listener {
	return g.certs.ListenAs(string(name), l)
}

// tableOn returns the live table for a listener, or nil.
func (g *Gateway) tableOn(name spec.ListenerName) *Table {
	if t := g.table.Load(); t != nil {
		return t.on(name)
	}
	return nil
}

// proxyProtocolOn reports whether a listener's settings list peer as a sender of the PROXY protocol.
func (g *Gateway) proxyProtocolOn(name spec.ListenerName, peer netip.Addr) bool {
	t := g.tableOn(name)
	return t != nil && t.trust.Protocol.Includes(peer)
}
