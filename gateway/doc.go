// Package gateway turns a view of the configuration into a route table and serves it.
//
//	view ──► plan.Plan ──► Table ──► one atomic pointer ──► requests
//	         pure          live: connections, counters, steps
//
// A plan lists the valid routes and clusters, and the faults of the others. Making a plan has no side effects,
// so Check also uses it to validate a write before it is accepted. A Table is compiled from a plan. It is
// immutable and has everything that a request needs: each request loads the table once, and uses it to the end.
// Connections, counters and health stay in use when the table is replaced (see features.go).
//
// A request goes through these functions, from the server (http1.Server, http2.Server, or stdhttp.Adapter for net/http) to
// the backend:
//
//	gateway.go   Gateway.Serve    loads the table
//	chain.go     Table.serve      what all requests have in common: forwarding headers, correlation id, log, Via
//	dispatch.go  Table.dispatch   finds the route
//	steps.go     compiler.steps   the steps of the route, which exchange.Steps.Serve runs
//	forward.go   route.forward    the step "forward", which calls Cluster.Forward in internal/upstream
//
// The response comes back as x.Response. The server reads its body after Gateway.Serve has returned.
//
// A key with an invalid value is quarantined, and others are not affected. Its last valid
// version stays live. If there is none, the route answers with 503, and a route with the
// same id in a lower layer is not used (see quarantine.go).
//
// The packages below this one are:
//
//	configuration  spec, plan, index, follow, internal/syntax
//	protocols      exchange, http1, http2, http3, stdhttp, certs, internal/https
//	routing        routing, endpoints, tenancy
//	access         credentials, tokens, keyset, login, forwardauth, identity, ipfilter, cors
//	limits         limit, rate
//	responses      action, files, errorpages, compression, openapi, internal/httpcache, internal/errcode
//	backends       internal/upstream, balance, breaker, health, names, tlsclient, tunneled, mirror
//	observation    accesslog, lines, trace, replay, and the module's gateway/telemetry/tail
//
// All exported methods are safe for concurrent use, except that Use must come before Load.
package gateway
