package gateway

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"grapevine/gateway/errcode"
	"grapevine/gateway/exchange"
	"grapevine/gateway/http1"
	"grapevine/gateway/maintenance"
	"grapevine/gateway/plan"
	"grapevine/gateway/routing"
	"grapevine/gateway/spec"
	"grapevine/gateway/steps/cors"
	"grapevine/gateway/steps/headers"
	"grapevine/gateway/steps/https"
	"grapevine/gateway/telemetry/tail"
	"grapevine/gateway/upstream"
)

// This file explains what a table would do with a request, without sending the request to a backend. It follows the stages of a real
// request: the HTTP parser, blocked clients, the HTTPS rules, the limits for all routes, the choice of a route, and a dry run of that
// route's steps. The Explanation says which stage would respond and why, or what the backend would receive.

// Explanation describes what the live table would do with a request, and why.
type Explanation struct {
	Rev  string `json:"rev" doc:"revision of the table"`
	Hash string `json:"hash" doc:"hash of the table, equal on all nodes with the same live configuration"`

	Canary string `json:"canary,omitempty" doc:"whether this node serves the new or the old values of the running canary; absent if there is none"`

	Method   string `json:"method" doc:"request method"`
	Host     string `json:"host" doc:"normalized host; empty if the request has none"`
	Path     string `json:"path" doc:"path as sent"`
	Match    string `json:"match" doc:"canonical path, which is compared with the routes"`
	Client   string `json:"client" doc:"address that client conditions are checked against; empty if unknown"`
	Listener string `json:"listener,omitempty" doc:"listener that receives the request; absent unless it was given"`

	Route        string `json:"route" doc:"id of the matching route; empty if there is none"`
	ManagedBy    string `json:"managedBy,omitempty" doc:"the resource from which the matching route is generated, if any"`
	Closed       string `json:"closed,omitempty" doc:"why the matching route responds with an error instead of serving its resource; absent otherwise"`
	RestrictedBy string `json:"restrictedBy,omitempty" doc:"id of another route that protects the path: its restrictions apply, or the request gets 404"`
	AnsweredBy   string `json:"answeredBy,omitempty" doc:"part of the gateway that responds before a route is chosen: http, health probe, block, https, limits, login or resource metadata; absent otherwise"`
	Tenant       string `json:"tenant,omitempty" doc:"id of the tenant to which the request belongs, if there is one"`
	Status       int    `json:"status,omitempty" doc:"status that a client would receive from the gateway itself; absent if a backend is expected to respond, or the request belongs to a login"`
	Code         string `json:"code,omitempty" doc:"error code, if the gateway refuses the request"`
	Detail       string `json:"detail" doc:"explanation of the result"`
	Setting      string `json:"setting,omitempty" doc:"the settings that govern the error or the probe; absent otherwise"`
	Observed     bool   `json:"observed,omitempty" doc:"the request would be sent to a service, and is expected to fail because the latest attempts of this node have failed"`

	Recent *tail.Record `json:"recent,omitempty" doc:"the last failure of a request for this method, host and path on this node within five minutes, unless it had the predicted code"`

	Maintenance []maintenance.MaintenanceStatus `json:"maintenance,omitempty" doc:"active maintenances of the cluster and of the whole gateway, even if the client is admitted"`
	Split       []SplitPart                     `json:"split,omitempty" doc:"clusters that share the route's requests"`

	Steps          []exchange.StepReport `json:"steps,omitempty" doc:"steps that the request reached, in order: the limits of all routes, and the steps of its route"`
	UnreachedSteps []string              `json:"unreachedSteps,omitempty" doc:"names of the route's custom steps that the request did not reach"`
	Candidates     []Candidate           `json:"candidates" doc:"routes whose host and path match, in the order in which they are tried"`
	Near           []NearRoute           `json:"near,omitempty" doc:"for the status 404: up to five other routes that almost match, the nearest first"`
	Forward        *upstream.Forward     `json:"forward,omitempty" doc:"the request as a backend would receive it; absent if the gateway responds itself"`

	// Guards has the ids of all routes whose restrictions apply. RestrictedBy is one of them.
	Guards []string `json:"-"`
	checks []appliedCheck
}

// Candidate is a route whose host and path match the request.
type Candidate struct {
	ID        string `json:"id" doc:"id of the route"`
	Order     int    `json:"order" doc:"lower values are tried first"`
	Host      string `json:"host" doc:"host pattern that matched; empty if the route accepts any host"`
	Path      string `json:"path" doc:"path template, or ~ and a regular expression"`
	Source    string `json:"source" doc:"operator, announced or static"`
	ManagedBy string `json:"managedBy,omitempty" doc:"the resource from which the route is generated, if any"`
	State     string `json:"state" doc:"taken (the request matches it), failed (a condition is not met), later (it comes after the taken route) or disabled (it would match; these come last)"`
	Why       string `json:"why" doc:"the failed condition, the rule because of which it comes later, or why it is taken"`
}

// Values of Explanation.AnsweredBy.
// Values of Explanation.AnsweredBy.
const (
	byHTTP     = "http"
	byProbe    = "health probe"
	byBlock    = "block"
	byHTTPS    = "https"
	byLimits   = "limits"
	byLogin    = "login"
	byResource = "resource metadata"
)

// Values of Candidate.State. StateDisabled is a further value.
const (
	candidateTaken  = "taken"
	candidateFailed = "failed"
	candidateLater  = "later"
)

// Explain describes what the table would do with a request. It returns an error if the URL is invalid.
func (t *Table) Explain(q Question) (Explanation, error) {
	q = q.withHTTPScheme()
	e, err := t.explain(q)
	if e.Code != "" {
		e.Setting = errcode.Setting(e.Code, e.Setting, e.owners())
	}
	if e.Status == http.StatusNotFound && e.AnsweredBy == "" {
		e.Near = t.near(q, &e)
	}
	if err == nil {
		e.Recent, e.Canary = t.gateway.recentFailure(&e), t.CanaryNote()
	}
	return e, err
}

// owners returns the ids of the objects whose settings apply to the request.
func (e *Explanation) owners() errcode.Owners {
	o := errcode.Owners{Route: e.Route, Guard: e.RestrictedBy, Tenant: e.Tenant}
	if e.Status == http.StatusUnauthorized || e.Status == http.StatusForbidden {
		setting := errcode.Setting(e.Code, e.Setting, errcode.Owners{})
		i := slices.IndexFunc(e.checks, func(c appliedCheck) bool { return strings.Contains(setting, c.field) })
		if i >= 0 && e.checks[i].route != e.Route {
			o.Route, o.Guard = e.checks[i].route, ""
		}
	}
	if e.Forward != nil {
		o.Cluster = e.Forward.Cluster
	}
	for _, c := range e.Candidates { // the last route that was tried has caused the error
		if e.Route == "" && c.State != candidateLater && c.State != StateDisabled {
			o.Route = c.ID
		}
	}
	return o
}

// explain takes the request through the stages, and records the results. Explain adds to that the governing settings, the routes that
// almost match, and the last real failure.
func (t *Table) explain(q Question) (Explanation, error) {
	x, path, query, err := q.exchange()
	if err != nil {
		return Explanation{}, err
	}
	if t, err = t.asked(q, &x.Request); err != nil {
		return Explanation{}, err
	}
	invalid := t.checkHead(x)
	matched := t.headers.Receive(x)
	e := Explanation{Rev: t.Rev().String(), Hash: t.Hash(), Method: x.Request.Method, Listener: q.Listener, Candidates: []Candidate{}}
	if x.Request.Client.IsValid() {
		e.Client = x.Request.Client.String()
	}
	host, _ := routing.Hostname(x.Request.Authority, nil) // match reports the error
	e.Host = string(host)
	e.Path, e.Match, x.OriginalTarget, x.OriginalHost = string(path.raw), string(path.Canonical), x.Request.Target, matched.Authority
	if invalid {
		e.AnsweredBy, e.Status, e.Code, e.Detail = byHTTP, x.Response.Status, x.Reason, x.Detail
		return e, nil
	}
	kind := t.probeOf(&matched)
	isProbe := kind != noProbe
	if !isProbe && t.explainBlock(&e, &x.Request) {
		return e, nil
	}
	if !strings.HasPrefix(q.URL, "/") && !isProbe && t.explainHTTPS(&e, x, &matched) {
		return e, nil
	}
	if !isProbe && t.refuseInvalidListener(x) {
		e.AnsweredBy, e.Status, e.Code, e.Detail = byHTTP, x.Response.Status, x.Reason, x.Detail
		e.Setting = plan.ListenerPrefix + x.Request.Listener + "; agent status lists its faults"
		return e, nil
	}
	t.expectUpgrade(&x.Request)
	admitted := isProbe || t.explainEdge(&e, x)
	t.takeTenant(x, &path, query)
	e.Match = string(path.Canonical)
	found, err := t.match(&matched, path, query)
	if !admitted {
		found.route, found.missed = nil, nil
	}
	var instead *route
	var service spec.RouteID
	if first := cmp.Or(found.route, found.missed); first != nil {
		service = spec.RouteID(first.id)
		instead = t.filesInstead(x, &matched, first, path, query)
		found.route = cmp.Or(instead, found.route)
	}
	ask := &routing.Request{
		Method: x.Request.Method, Host: []byte(e.Host), Path: path.Canonical, Query: query, Fields: matched.Fields, Client: matched.Client,
		Forwarded: &matched.Forwarded,
		Listener:  spec.ListenerName(x.Request.Listener), Clock: t.now, WithoutAnnounced: instead != nil, Service: service,
	}
	if found.preflight {
		ask.Method, ask.Announced = cors.Announced(&x.Request)
	}
	if found.route == nil || found.route.planned != t.plan.Settings.OpenAPIRoute {
		e.Candidates = append(t.candidates(ask, found.route), t.disabledCandidates(ask)...)
	}
	if found.route != nil {
		found.route.confirmUpgrade(&x.Request)
	}
	if admitted {
		t.decide(&e, x, kind, found, err, path, query)
	}
	if instead != nil && instead.files.TakesPageView(x, path.Canonical) {
		e.Detail += " A service announces this path, but static.pageViewsFirst takes its page views."
	} else if instead != nil {
		e.Detail += " A service announces this path, but has no endpoint for it."
	}
	pages := t.pages
	if found.route != nil {
		pages = found.route.pages
	}
	if note := pages.Explain(x, e.Status); note != "" && e.Code != "" {
		e.Steps = append(e.Steps, exchange.StepReport{Name: "error pages", Note: note})
	}
	return e, nil
}

// asked returns the table of the listener that would receive the request q, and sets the listener and the scheme of r accordingly. It
// returns an error if the node has no such listener.
func (t *Table) asked(q Question, r *exchange.Request) (*Table, error) {
	name := cmp.Or(spec.ListenerName(strings.ToLower(q.Listener)), defaultListener(r.Scheme == "https"))
	own := t.on(name)
	if own == nil {
		names := []string{string(spec.ListenerHTTP), string(spec.ListenerHTTPS)}
		for _, l := range t.Listeners() {
			names = append(names, string(l.Name))
		}
		return nil, fmt.Errorf("listener %q: this node has none of that name; there are %s", q.Listener, strings.Join(names, ", "))
	}
	r.Listener = string(name) // an https URL on a plain listener comes through a proxy
	if name == spec.ListenerHTTPS || t.plan.Settings.Listeners[name].Address.Scheme() == "https" {
		r.Scheme = "https"
	}
	return own, nil
}

const (
	httpsKey = "gateway/config/https"
	edgeKey  = "gateway/config/edge"
)

// origin returns the key that a setting for the request comes from. That is the key of the request's listener if replaces reports that
// the listener overrides the setting. Otherwise it is section, the key with the setting for all listeners.
func (t *Table) origin(x *exchange.Exchange, section string, replaces func(*spec.Listener) bool) string {
	if l := t.plan.Settings.Listeners[spec.ListenerName(x.Request.Listener)].Spec; l != nil && replaces(l) {
		return plan.ListenerPrefix + x.Request.Listener
	}
	return section
}

// checkHead passes the request through the HTTP/1.1 parser, and sets the request's ContentLength. If the gateway would reject the
// request as malformed, too large or part of a loop, checkHead puts the error response in x and returns true.
func (t *Table) checkHead(x *exchange.Exchange) (rejected bool) {
	r := &x.Request
	if r.Method == "CONNECT" { // decide reports that CONNECT is not supported
		return false
	}
	raw := fmt.Appendf(nil, "%s %s HTTP/1.1\r\nHost: %s\r\n", r.Method, r.Target, cmp.Or(string(r.Authority), "any"))
	for _, f := range r.Fields {
		if !exchange.EqualName(f.Name, "Host") {
			raw = fmt.Appendf(raw, "%s: %s\r\n", f.Name, f.Value)
		}
	}
	var head http1.RequestHead
	n, err := head.Parse(append(raw, "\r\n"...), 0)
	if most := t.clientLimits.MaxHead; err == nil && most > 0 && n > most {
		err = &http1.Refusal{Status: errcode.HeadTooLarge.Status, Code: errcode.HeadTooLarge.Name, Detail: fmt.Sprintf("The head is larger than %d bytes.", most)}
	}
	if why, ok := errors.AsType[*http1.Refusal](err); ok {
		x.Fail(exchange.Problem{Status: why.Status, Code: why.Code, Detail: why.Detail})
		return true
	}
	r.ContentLength = max(0, head.ContentLength)
	return headers.RefuseLoop(x)
}

// explainHTTPS returns true if the gateway responds because of gateway/config/https, or to a pending ACME challenge. A
// client with an https URL is assumed to have a valid certificate.
func (t *Table) explainHTTPS(e *Explanation, x *exchange.Exchange, matched *exchange.Request) bool {
	switch {
	case t.answerChallenge(x):
		e.Detail = "The gateway responds to this pending ACME challenge itself."
	case t.https.Redirects(matched):
		t.dropQueryToken(x)
		t.https.Respond(x, int(t.gateway.httpsPort.Load()))
		e.Detail = fmt.Sprintf("%s redirects it to %s", t.origin(x, httpsKey, func(l *spec.Listener) bool { return l.Redirect != nil }), x.Response.Fields.Get("Location"))
	case x.Request.Scheme == "http" && t.https.RefuseUncertified(x, false):
		e.Detail = "gateway/config/https requires client certificates, and clientCertificates.allowPlainHttp is not set."
		if global := https.New(&t.plan.Settings.HTTPS); !global.Closed {
			e.Detail = "The settings of a listener require a client certificate for this request."
			e.Setting = "clientCertificates and hosts in " + plan.ListenerPrefix + "NAME; those of https apply to http too"
		}
	default:
		return false
	}
	e.AnsweredBy, e.Status, e.Code = byHTTPS, x.Response.Status, x.Reason
	return true
}

// explainEdge adds a dry run of the limits for all routes, which gateway/config/edge sets, to e. It returns false if they refuse the
// request.
func (t *Table) explainEdge(e *Explanation, x *exchange.Exchange) bool {
	if t.edge == nil && !t.gateway.budget.On() {
		return true
	}
	exchange.Steps{{Name: "limits of all routes", Request: func(x *exchange.Exchange) bool {
		if t.edge != nil && !x.Request.Client.IsValid() {
			x.DryRun.Note("limits for each client are not included, because the client's address is not given")
		}
		return t.gateway.admitBytes(x) && t.edge.Admit(x)
	}}}.Explain(x)
	result := x.DryRun
	x.DryRun, e.Steps = nil, result.Steps
	if result.Status == 0 {
		return true
	}
	e.AnsweredBy, e.Status, e.Code, e.Detail = byLimits, result.Status, result.Code, result.Detail
	e.Setting = cmp.Or(result.Setting, "permitLimit and window in gateway/config/edge")
	if e.Setting != inflightSetting { // no listener replaces it
		e.Setting = strings.Replace(e.Setting, edgeKey, t.origin(x, edgeKey, func(l *spec.Listener) bool { return l.Edge != nil }), 1)
	}
	return false
}

// DisabledRoute returns the id of a disabled route that would match the request, if the request gets 404 because no route takes it.
// Otherwise it returns "".
func (e *Explanation) DisabledRoute() string {
	i := slices.IndexFunc(e.Candidates, func(c Candidate) bool { return c.State == StateDisabled })
	if i < 0 || e.Route != "" || e.Status != http.StatusNotFound {
		return ""
	}
	return e.Candidates[i].ID
}
