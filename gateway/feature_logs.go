package gateway

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"grapevine/gateway/accesslog"
	"grapevine/gateway/errcode"
	"grapevine/gateway/exchange"
	"grapevine/gateway/plan"
	"grapevine/gateway/routing"
	"grapevine/gateway/spec"
	"grapevine/gateway/steps/headers"
	"grapevine/gateway/telemetry/metric"
	"grapevine/gateway/telemetry/spans"
	"grapevine/gateway/telemetry/tail"
	"grapevine/gateway/upstream"
)

func (g *Gateway) accessLogFeature() feature {
	log := g.options.AccessLog
	return feature{
		begin: func(c *compiler) {
			var defaults []string
			if c.plan.Settings.Tenancy != nil {
				defaults = []string{"tenant"}
			}
			if c.plan.Settings.Listeners != nil {
				defaults = append(defaults, "listener")
			}
			s := c.plan.Settings.Logging.Access
			if s == nil && log.HasFile() {
				s = new(spec.AccessLog)
			}
			if policy := accesslog.NewPolicy(s, defaults...); log != nil && policy != nil {
				c.access = &access{logger: log, policy: policy}
				if len(s.RequestHeaders)+len(s.ResponseHeaders) > 0 {
					c.maskCredentials()
				}
			}
		},
		metrics: metric.List{prometheus.NewCounterFunc(prometheus.CounterOpts{
			Name: "grapevine_access_log_dropped_total", Help: "Access log lines that were dropped because the output was too slow or has failed.",
		}, func() float64 { return float64(log.Dropped()) })},
	}
}

// Logging returns the section gateway/config/logging.
func (t *Table) Logging() spec.Logging { return t.plan.Settings.Logging }

type access struct {
	logger *accesslog.Logger
	policy *accesslog.Policy
	masked map[string]bool // nil unless headers are logged
}

// maskCredentials hides the headers in which any route has credentials, because clients also send them to other routes, and
// after the route has gone.
func (c *compiler) maskCredentials() {
	masked, since := map[string]bool{}, (*plan.Plan)(nil)
	if before := c.previous.access; before != nil && before.masked != nil {
		masked, since = maps.Clone(before.masked), c.previous.plan
	}
	for change := range c.plan.Since(since) {
		if change.Now.GetRoute() == nil {
			continue
		}
		r := cmp.Or(change.Now.Replaced, change.Now.Route)
		if own := r.Spec.Credentials; own != nil && own.APIKey != nil {
			masked[own.APIKey.HeaderName()] = true
		}
		for _, name := range cmp.Or(r.Spec.ForwardAuth, new(spec.ForwardAuth)).RequestHeaders {
			masked[string(name)] = true
		}
		for _, header := range r.SecretHeaders() {
			masked[string(header.Name)] = true
		}
	}
	c.access.masked = masked
	c.access.policy = c.access.policy.Masking(slices.Collect(maps.Keys(masked)))
}

// noteRequest does nothing if a is nil.
func (a *access) noteRequest(x *exchange.Exchange) {
	if a != nil {
		a.policy.NoteRequest(x)
	}
}

func (a *access) Finished(x *exchange.Exchange, err error) { a.logger.Log(a.policy, x, err) }

// logAccess logs the exchange when it ends.
func (t *Table) logAccess(x *exchange.Exchange) {
	t.gateway.observe(x)
	if t.access != nil {
		x.OnFinish(t.access)
	}
}

// Tracing returns the section gateway/config/tracing, or nil if tracing is off.
func (t *Table) Tracing() *spec.Tracing { return t.plan.Settings.Tracing }

// pathOfRoute returns the path of a route as lists show it, or "" if there is no such route.
func (t *Table) pathOfRoute(id string) string {
	if r := t.routes.Get(plan.RoutePrefix + id); r != nil {
		return pathOf(r.planned.Spec)
	}
	return ""
}

// correlate sets the correlation id of a request, and begins its trace.
func (t *Table) correlate(x *exchange.Exchange) {
	if client, own := headers.Correlate(x, t.tracer != nil); t.tracer != nil {
		t.tracer.Start(x, client, own)
	}
}

func (t *Table) newTracer() *spans.Tracer {
	return spans.NewTracer(t.plan.Settings.Tracing, spans.Options{Export: t.gateway.options.Spans, Trusts: t.trust.Forwarding.Includes, PathOf: t.pathOfRoute})
}

func (g *Gateway) tailFeature() feature {
	g.tail = tail.NewRecorder(g.logger)
	return feature{run: g.tail.Run, close: g.tail.Flush}
}

// observe passes the exchange to the error log when it ends. It keeps the original target and host, which later steps
// change.
func (g *Gateway) observe(x *exchange.Exchange) {
	x.OriginalTarget, x.OriginalHost = x.Request.Target, x.Request.Authority
	x.OnFinish(g.tail)
}

// Tail returns this gateway's live requests or recent failures, for the agent's command tail.
func (g *Gateway) Tail(r tail.Request) (tail.Batch, error) {
	b, err := g.tail.Answer(r)
	for i, shared := range b.Requests {
		record := withSetting(*shared)
		if b.Requests[i] = record; !r.ShowVariables {
			record.Hide(g.HideVariables)
		}
	}
	return b, err
}

func withSetting(r tail.Record) *tail.Record {
	if r.Code != "" {
		r.Setting = errcode.Setting(r.Code, "", errcode.Owners{Route: r.Route, Guard: r.RestrictedBy, Cluster: r.Cluster})
	}
	return &r
}

// recentFor is how long Explain mentions a failed request.
const recentFor = 5 * time.Minute

// recentFailure returns the last failure of a request like the explained one, or nil if there was none that e doesn't predict.
// Some failures depend on a body, a connection or a provider's response, and so can only be known afterwards.
func (g *Gateway) recentFailure(e *Explanation) *tail.Record {
	listener := strings.ToLower(e.Listener)
	if spec.ListenerName(listener).IsDefault() {
		listener = ""
	}
	b, _ := g.tail.Answer(tail.Request{Limit: tail.MaxLimit}) // the request is valid
	for _, r := range slices.Backward(b.Requests) {
		path, _, _ := strings.Cut(r.Path, "?")
		host, _ := routing.Hostname([]byte(r.Host), nil)
		if r.Listener != listener || r.Method != e.Method || path != e.Path || e.Host != "" && e.Host != string(host) {
			continue
		}
		wasServed := r.Observed != "" && r.Code == "" && r.Status < 499
		if wasServed || (r.Code == e.Code && r.Code != "") || time.Since(r.At) > recentFor || isRepaired(r, e.Forward) {
			break
		}
		return withSetting(*r)
	}
	return nil
}

// isRepaired reports whether the destination that could not be reached has been replaced, or has been reached since.
func isRepaired(r *tail.Record, f *upstream.Forward) bool {
	if f == nil || r.Destination == "" {
		return false
	}
	return !slices.ContainsFunc(f.Destinations, func(d upstream.ForwardDestination) bool {
		return d.Address == r.Destination && (r.Code != errcode.NoHealthyDestination.Name || d.Failure == nil || d.Failure.InARow > 0)
	})
}
