// Package gateway is the reverse proxy. It turns the keys of a store into a route table, and serves requests with it.
// A program can embed it: see the package's example, and docs/guides/embed.md.
//
//	g := gateway.New(gateway.Options{Source: store, Keeper: store})
//	err := g.Load()                  // builds the first table
//	go g.Run(ctx)                    // builds a new table after each change
//	err = g.Server().Serve(listener) // or http.Serve(listener, g)
//
// All methods of a [Gateway] are safe for concurrent use, except that [Gateway.Use] must come before [Gateway.Load].
//
// # HTTPS
//
// The program terminates TLS with its own certificates, because the private keys in a cluster's store are encrypted.
// The gateway's server accepts a TLS listener, and a Gateway is also an http.Handler. Use one of these lines:
//
//	err = g.Server().Serve(tls.NewListener(listener, config))
//	err = http.ServeTLS(listener, g, "cert.pem", "key.pem")
//
// If the port is not 443, call [Gateway.SetHTTPSPort], so that redirects to HTTPS name it.
//
// # Traces
//
// The key gateway/config/tracing turns tracing on, and says which share of the requests is sampled. The gateway passes the
// spans of each sampled request to the function Options.Spans. The program exports them itself, so the key's endpoint is
// not used.
//
// # Metrics and logs
//
// [Gateway.Collector] returns the metrics of requests, routes and clusters, for a Prometheus registry:
//
//	registry.MustRegister(g.Collector())
//
// For an access log, set Options.AccessLog to the result of [accesslog.New], and call its method Run.
//
// # How it works
//
//	view ──► plan.Plan ──► Table ──► one atomic pointer ──► requests
//
// A plan lists the valid routes and clusters of a view of the store, and the faults of the others. Making a plan has no
// side effects, so [Gateway.Check] also uses it to validate a write. A [Table] is compiled from a plan, and is immutable.
// Each request loads the table once, and uses it to the end. Connections, counters and health stay in use when the table
// is replaced. A key with an invalid value is quarantined: its last valid version stays live, and other keys are not affected.
//
// A request passes gateway.go, serve.go, dispatch.go, steps.go and forward.go, in this order. The folders are:
//
//	configuration  spec, plan, analysis, rollout, follow, followers
//	protocols      exchange, http1, http2, http3, stdhttp, protocol, certs
//	routes         routing, steps, auth, limit, maintenance, httpcache, files, errcode
//	backends       upstream, announced, discovery, tunnel
//	the process    overload, restart
//	observation    accesslog, trace, telemetry
//	tests          gatewaytest, tests
package gateway
