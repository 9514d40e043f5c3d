package gateway

import (
	"bytes"
	"cmp"
	"encoding/json"
	"strings"

	"grapevine/gateway/errcode"
	"grapevine/gateway/errcode/failure"
	"grapevine/gateway/exchange"
	"grapevine/gateway/probers"
	"grapevine/gateway/spec"
)

// This file answers health probes, such as those of a load balancer or of Kubernetes. A liveness probe succeeds whenever the process
// responds. A readiness probe succeeds only if the node should get traffic (see ready.go).

// probe is a kind of health probe that the gateway responds to itself.
type probe int

const (
	noProbe probe = iota
	probeLive
	probeReady
)

// probeSet contains the paths of the probes.
type probeSet struct {
	byPath  map[string]probe // in lower case
	longest int              // length of the longest path
}

// probePaths returns the paths of probes. The startup probe is the same as the readiness probe.
func probePaths(ready *spec.Ready) probeSet {
	paths := spec.DefaultProbePaths()
	if chosen := ready.Paths; chosen != nil {
		paths.Live = orDefault(chosen.Live, paths.Live)
		paths.Ready = orDefault(chosen.Ready, paths.Ready)
		paths.Startup = orDefault(chosen.Startup, paths.Startup)
	}
	probes := map[string]probe{}
	for _, path := range paths.Live {
		probes[strings.ToLower(string(path))] = probeLive
	}
	for _, path := range append(paths.Ready, paths.Startup...) {
		probes[strings.ToLower(string(path))] = probeReady
	}
	set := probeSet{byPath: probes}
	for path := range probes {
		set.longest = max(set.longest, len(path))
	}
	return set
}

// orDefault returns the default for a nil list. An empty list stays empty.
func orDefault(list, otherwise []spec.Prefix) []spec.Prefix {
	if list == nil {
		return otherwise
	}
	return list
}

// answerProbe responds to a probe: liveness depends on the process only, readiness on the table.
func (t *Table) answerProbe(x *exchange.Exchange, kind probe) {
	switch {
	case x.Request.Method != "GET" && x.Request.Method != "HEAD":
		x.Fail(errcode.MethodNotAllowed.Problem("Probes accept only GET and HEAD.", exchange.Field{Name: []byte("Allow"), Value: []byte("GET, HEAD")}))
	case kind == probeLive:
		x.Respond(200, "application/json", []byte("{\"status\":\"alive\"}\n"))
	default:
		t.answerReady(x)
		t.gateway.probers.Note(x.Request.Peer.Addr(), x.Request.Listener, x.Response.Status == 200)
	}
}

// Probers returns the hosts that probe the gateway's readiness.
func (g *Gateway) Probers() *probers.Set { return &g.probers }

// wantsDetails reports whether a probe requests details, with ?verbose or with "Accept: application/json".
func wantsDetails(r *exchange.Request) bool {
	_, query, _ := bytes.Cut(r.Target, []byte("?"))
	for pair := range bytes.SplitSeq(query, []byte("&")) {
		if name, value, _ := bytes.Cut(pair, []byte("=")); string(name) == "verbose" {
			return string(value) != "0" && string(value) != "false"
		}
	}
	return bytes.Contains(bytes.ToLower(r.Fields.Get("Accept")), []byte("application/json"))
}

// answerDetails responds with r as JSON: with 200 if the node is ready, and otherwise with 503.
func answerDetails(x *exchange.Exchange, r Readiness) {
	document, err := json.Marshal(r)
	if err != nil { // strings, numbers and times always marshal
		panic(err)
	}
	status := 200
	if r.Status != statusReady {
		status, x.Reason = 503, r.Status
	}
	x.Respond(status, "application/json", append(document, '\n'))
	if status != 200 {
		x.Response.Fields = append(x.Response.Fields, failure.RetryAfter)
	}
}

// answerReady responds to a readiness probe.
func (t *Table) answerReady(x *exchange.Exchange) {
	if wantsDetails(&x.Request) {
		exchange.WillBlock(x.Context()) // for the states of directories
		answerDetails(x, t.gateway.readinessDetails(t))
		return
	}
	if ok, reason := t.gateway.readiness(t); !ok {
		failure.Unavailable(x, errcode.NotReady, reason)
		return
	}
	x.Respond(200, "application/json", []byte("{\"status\":\"ready\"}\n"))
}

// probesFeature counts the routes with serveProbePaths, so that probeOf searches for a route only if there is such a route.
func probesFeature() feature {
	return feature{
		begin: func(c *compiler) { c.probeRoutes = c.previous.probeRoutes },
		count: func(c *compiler, r *route, n int) {
			if r.planned.Spec.ServeProbePaths {
				c.probeRoutes += n
			}
		},
	}
}

// probeOf returns the kind of probe that a request is. It returns noProbe if the request's route has hosts and serveProbePaths,
// because that route then gets the request.
func (t *Table) probeOf(req *exchange.Request) probe {
	kind := t.probeAt(req.Target)
	if kind == noProbe || t.probeRoutes == 0 {
		return kind
	}
	path, query, _ := splitTarget(req.Target) // probeAt has checked it
	found, _ := t.match(req, path, query)
	if r := found.route; r != nil && r.planned.Spec.ServeProbePaths && len(r.planned.Spec.Hosts) > 0 { // an invalid route may lack hosts
		return noProbe
	}
	return kind
}

// probeAt returns the probe at a target. It compares the canonical path, so that no spelling of a probe's path
// reaches a backend. Case and a trailing slash don't matter.
func (t *Table) probeAt(target []byte) probe {
	path, _, err := splitTarget(target)
	if err != nil {
		return noProbe // dispatch responds with the error
	}
	if len(path.Canonical) > t.probes.longest+len("/") {
		return noProbe
	}
	name := append(make([]byte, 0, 64), path.Canonical...) // on the stack, unless a probe has a longer path
	for i, c := range name {
		if 'A' <= c && c <= 'Z' {
			name[i] = c + ('a' - 'A')
		}
	}
	if len(name) > 1 {
		name = bytes.TrimSuffix(name, []byte("/"))
	}
	return t.probes.byPath[string(name)]
}

// probesOn returns the paths of the probes on a listener.
func (t *Table) probesOn(name spec.ListenerName) probeSet {
	l := t.plan.Settings.Listeners[name].Spec
	if l == nil || l.Probes == nil {
		return t.probes
	}
	own, all := l.Probes, cmp.Or(t.plan.Settings.Ready.Paths, &spec.ProbePaths{})
	return probePaths(&spec.Ready{Paths: &spec.ProbePaths{
		Live: orDefault(own.Live, all.Live), Ready: orDefault(own.Ready, all.Ready), Startup: orDefault(own.Startup, all.Startup),
	}})
}
