//go:build linux

package main

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"time"

	"grapevine/bench/internal/wire"
)

// kind is what a work measures.
type kind int

const (
	cpuCost      kind = iota // CPU time per request
	latency                  // p99 at a fixed rate
	besidePlain              // p99 of one TLS client while plain clients saturate the proxy
	idleConns                // memory per idle connection
	oneChange                // time until an added route is served, and failed requests meanwhile
	waiting                  // memory per request that waits for its backend
	busyTime                 // time for 1,000 responses, with thousands of requests at once
	busyLatency              // p99 of the same requests; it is shown with busyTime, and is no work of its own
	lostRequests             // all failed requests; like busyLatency, it is a further figure of another work
	bodyBytes                // average size of the bodies that clients receive; also a further figure
	instructions             // instructions for a request, compared with those of plainWork
)

// These are the values of work.backend: the protocol in which a proxy reaches an nginx.
const (
	plainBackend = "http"
	httpsBackend = "https" // HTTP/1.1 over TLS
	h2Backend    = "h2"    // HTTP/2 without TLS, by prior knowledge
)

// work is one measurement that is made for each peer.
type work struct {
	name, title string
	goal        float64 // for the better peer ÷ Grapevine; only headline rows have one
	budget      float64 // the share of instructions that a counted work may add to those of plainWork
	kind        kind
	onlyOurs    bool

	// With a backend, the load comes from wrk or h2load. Otherwise, client and backend come from package wire.
	backend string
	body    string // name in wire.Bodies; "" is json
	conns   int
	streams int // concurrent requests on each HTTP/2 or HTTP/3 connection; 0: HTTP/1.1
	rate    int // requests per second; 0: each client sends its next request after the response
	tls     wire.TLS
	closes  bool // a new connection without TLS for each request
	post    bool // requests have a body of 1 KiB
	upload  bool // requests have a body of 10 MiB
	http3   bool

	twoWorkers bool
	routes     int  // 0: one route for all paths
	token      bool // the route needs a JWT
	features   bool // a rate limit, CORS and gzip
	cache      bool
	file       bool   // the proxy serves files itself
	linked     bool   // the files are below a symbolic link
	smallHalf  bool   // only the smaller half of the mix
	announced  bool   // ten instances, of which one is replaced each second
	unkept     bool   // the backend closes each connection after one response
	balanced   bool   // the cluster lists its backend as ten destinations
	guarded    bool   // further routes protect other paths of the backend
	service    string // one of services, or "" for the ordinary backend
}

// fixedRate is a rate that every peer can serve easily on one CPU.
const fixedRate = 2000

// allWork is in the order of the page.
var allWork = []work{
	{name: "http1", title: "HTTP/1.1", goal: 1.20, backend: plainBackend, conns: 64},
	{name: "http1/new", title: "HTTP/1.1, a connection for each request", goal: 1.05, backend: plainBackend, conns: 32, closes: true},
	{name: "http1/light", title: "HTTP/1.1, 2,000 requests/s", goal: 1.10, backend: plainBackend, conns: 20, rate: fixedRate},
	{name: "https", title: "HTTPS", goal: 1.35, backend: plainBackend, conns: 64, tls: wire.Kept},
	{name: "http2", title: "HTTP/2", goal: 1.25, backend: plainBackend, conns: 64, streams: 4, tls: wire.Kept},
	{name: "http2/post", title: "HTTP/2, POST of 1 KiB", goal: 1.25, backend: plainBackend, conns: 64, streams: 4, tls: wire.Kept, post: true},
	{name: "backend/https", title: "HTTPS to an HTTPS backend", goal: 1.10, backend: httpsBackend, conns: 64, tls: wire.Kept},
	{name: "backend/h2", title: "HTTP/2 to an HTTP/2 backend", goal: 1.00, backend: h2Backend, conns: 16, streams: 4, tls: wire.Kept},
	{name: "two/small", title: "two workers, 100 B", goal: 1.10, body: "100", conns: 64, twoWorkers: true},
	{name: "announced", title: "ten instances, one replaced each second", goal: 1.25, conns: 64, announced: true},

	{name: "announced/light", title: "ten instances, one replaced each second, 2,000 requests/s", conns: 64, rate: fixedRate, announced: true},
	{name: "two/logged", title: "two workers", backend: plainBackend, conns: 64, twoWorkers: true},
	{name: "token", title: "a route with a token", backend: plainBackend, conns: 64, token: true},
	{name: "large", title: "64 KiB", body: "64k", conns: 64},
	{name: "download/https", title: "download of 10 MiB, HTTPS", body: "10m", conns: 4, tls: wire.Kept},
	{name: "download/http2", title: "download of 10 MiB, HTTP/2", body: "10m", conns: 4, streams: 1, tls: wire.Kept},
	{name: "upload/https", title: "upload of 10 MiB, HTTPS", body: "100", upload: true, conns: 4, tls: wire.Kept},
	{name: "upload/http2", title: "upload of 10 MiB, HTTP/2", body: "100", upload: true, conns: 4, streams: 1, tls: wire.Kept},
	{name: "events", title: "a stream of 30 events, 1,000 at a time, HTTP/2", body: wire.EventsPath, conns: 250, streams: 4, tls: wire.Kept},
	{name: "features", title: "a limit, CORS and gzip, mixed sizes", backend: plainBackend, conns: 16, features: true},
	{name: "routes", title: "10,000 routes", conns: 64, routes: 10000},
	{name: "https/new", title: "HTTPS, a connection for each request", conns: 64, tls: wire.Full},
	{name: "http3", title: "HTTP/3", conns: 16, streams: 4, tls: wire.Kept, http3: true},
	{name: "http3/light", title: "HTTP/3, 2,000 requests/s", conns: 64, streams: 1, tls: wire.Kept, http3: true, rate: fixedRate},
	{name: "websocket", title: "a WebSocket message and its reply", body: wire.WebSocketPath, conns: 64},
	{name: "file", title: "files of mixed sizes, HTTP/2", backend: plainBackend, conns: 16, streams: 4, tls: wire.Kept, file: true},
	{name: "file/link", title: "the same below a symbolic link", backend: plainBackend, conns: 16, streams: 4, tls: wire.Kept, file: true, linked: true},
	{name: "file/small", title: "only their smaller half, up to 6 kB", backend: plainBackend, conns: 16, streams: 4, tls: wire.Kept, file: true, linked: true, smallHalf: true},
	{name: "backend/closes", title: "HTTP/2 to a backend without keep-alive", backend: plainBackend, conns: 16, streams: 4, tls: wire.Kept, unkept: true},
	{name: "cache", title: "cache hits of mixed sizes", backend: plainBackend, conns: 32, cache: true},

	{name: "service/direct/100", body: "100", conns: 64, service: "direct", onlyOurs: true},
	{name: "service/tunnel/100", body: "100", conns: 64, service: "tunnel", onlyOurs: true},
	{name: "service/direct/64k", body: "64k", conns: 64, service: "direct", onlyOurs: true},
	{name: "service/tunnel/64k", body: "64k", conns: 64, service: "tunnel", onlyOurs: true},

	{name: "latency", title: "p99 at 2,000 requests/s, ms", kind: latency, conns: 64, rate: fixedRate},
	{name: "latency/tls", title: "p99 of a TLS client beside 64 plain ones at full load, ms", kind: besidePlain, conns: 1, tls: wire.Kept},
	{name: "busy/http1", title: "3,000 busy HTTP/1.1 connections", kind: busyTime, backend: plainBackend, conns: 3000},
	{name: "busy/http2", title: "3,000 busy HTTP/2 streams", kind: busyTime, backend: plainBackend, conns: 300, streams: 10, tls: wire.Kept},
	{name: "busy/https", title: "the same to an HTTPS backend", kind: busyTime, backend: httpsBackend, conns: 300, streams: 10, tls: wire.Kept},
	{name: "change", title: "route 1,001 added under load: ms until served", kind: oneChange, body: "100", conns: 16, rate: 1000, routes: 1000},
	{name: "waiting", title: "KiB for each of 4,000 requests that wait for their backend", kind: waiting, body: wire.SilentPath, conns: 4000},
	{name: "idle/http1", title: "KiB for each of 10,000 idle HTTP/1.1 connections", kind: idleConns, conns: 10000},
	{name: "idle/most", title: "of 19,000", kind: idleConns, conns: 19000, onlyOurs: true},
	{name: "idle/https", title: "of 2,000 with TLS", kind: idleConns, conns: 2000, tls: wire.Kept},
	{name: "idle/http2", title: "of 2,000 with TLS and HTTP/2", kind: idleConns, conns: 2000, streams: 1, tls: wire.Kept},
	{name: "idle/websocket", title: "of 2,000 WebSockets with TLS", kind: idleConns, body: wire.WebSocketPath, conns: 2000, tls: wire.Kept},
}

// plainWork has one route and one destination.
var plainWork = work{name: "plain", kind: instructions, conns: 16}

// countedWork has the features that take too little time for a timed row to show their growth.
var countedWork = []work{
	{name: "counted/balancer", kind: instructions, conns: 16, balanced: true, budget: 0.07},
	{name: "counted/guards", kind: instructions, conns: 16, guarded: true, budget: 0.08},
}

// logged reports whether the proxies write an access log, set a correlation id and count requests for a rate limit.
func (w work) logged() bool {
	return w.announced || (w.backend != "" && !w.mixed() && !w.unkept && w.kind != busyTime)
}

// mixed reports whether the responses are the documents of readMix.
func (w work) mixed() bool { return w.features || w.file || w.cache }

// large reports whether an operator would configure larger buffers than the default.
func (w work) large() bool { return w.body == "64k" || w.body == "10m" || w.upload || w.mixed() }

func (w work) limited() bool { return w.logged() || w.features }

func (w work) https() bool { return w.tls != "" }

func (w work) http2() bool { return w.streams > 0 && !w.http3 }

func (w work) webSocket() bool { return w.body == wire.WebSocketPath }

func (w work) events() bool { return w.body == wire.EventsPath }

func (w work) workers() int {
	if w.twoWorkers {
		return 2
	}
	return 1
}

// fresh reports whether each measurement needs a new process of the peer.
func (w work) fresh() bool {
	return w.kind == idleConns || w.kind == oneChange || w.kind == waiting || w.kind == busyTime
}

// slice returns how long a peer gets load at a time.
func (w work) slice(usual time.Duration) time.Duration {
	switch {
	case w.rate > 0: // a fixed rate needs longer for enough requests
		return 2 * usual
	case w.kind == cpuCost && w.backend != "" && w.https() && !w.mixed():
		return 4 * usual // wrk and h2load connect anew, and the handshakes can fill a usual slice
	}
	return usual
}

// path returns the path of the last route, which is the slowest if routes are tried in order.
func (w work) path() string {
	if w.logged() && w.backend != "" {
		return "/api/orders/7?page=2"
	}
	prefix := "/" + cmp.Or(w.service, "bench") + "/"
	if w.routes > 0 {
		prefix = prefixes(w.routes)[w.routes-1]
	}
	return prefix + cmp.Or(w.body, "json")
}

func prefixes(n int) []string {
	if n == 0 {
		return []string{"/"}
	}
	var all []string
	for i := range n {
		all = append(all, fmt.Sprintf("/service%05d/v1/", i))
	}
	return all
}

// load returns the settings of the built-in client.
func (w work) load(port int, duration time.Duration) wire.Load {
	l := wire.Load{
		Port: port, Path: w.path(), Conns: w.conns, Rate: float64(w.rate), TLS: w.tls, Streams: w.streams,
		HTTP3: w.http3, WebSocket: w.webSocket(), Events: w.events(), Duration: duration,
	}
	if w.upload {
		l.Upload = 10 << 20
	}
	return l
}

// chosenWork returns those of the works whose name matches a regular expression.
func chosenWork(works []work, pattern string) ([]work, error) {
	choice, err := regexp.Compile(pattern)
	if err != nil {
		return nil, err
	}
	chosen := slices.DeleteFunc(slices.Clone(works), func(w work) bool { return !choice.MatchString(w.name) })
	if len(chosen) == 0 {
		var names []string
		for _, w := range works {
			names = append(names, w.name)
		}
		return nil, fmt.Errorf("no work matches %q; there are: %v", pattern, names)
	}
	return chosen, nil
}
