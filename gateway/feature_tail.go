package gateway

import (
	"slices"
	"strings"
	"time"

	"grapevine/gateway/exchange"
	"grapevine/gateway/internal/errcode"
	"grapevine/gateway/routing"
	"grapevine/gateway/spec"
	"grapevine/internal/feature/tail"
)

func (g *Gateway) tailFeature() feature {
	g.tail = tail.NewRecorder(g.logger)
	return feature{run: g.tail.Run, close: g.tail.Flush}
}

// observe passes the exchange to the error log when it ends. It keeps the original target and host, which later steps
// change.
func (g *Gateway) observe(x *exchange.Exchange) {
	x.Asked, x.AskedHost = x.Request.Target, x.Request.Authority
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
		r.Setting = errcode.Setting(r.Code, "", errcode.Owners{Route: r.Route, Cluster: r.Cluster})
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
		if r.Code == e.Code && r.Code != "" || time.Since(r.At) > recentFor || isRepaired(r, e.Forward) {
			break
		}
		return withSetting(*r)
	}
	return nil
}

// isRepaired reports whether the destination that could not be reached has been replaced, or has been reached since.
func isRepaired(r *tail.Record, f *Forward) bool {
	if f == nil || r.Destination == "" {
		return false
	}
	return !slices.ContainsFunc(f.Destinations, func(d ForwardDestination) bool {
		return d.Address == r.Destination && (r.Code != errcode.NoHealthyDestination.Name || d.Failure == nil || d.Failure.InARow > 0)
	})
}
