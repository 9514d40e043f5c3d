package tail

import (
	"cmp"
	"errors"
	"net/netip"
	"time"

	"grapevine/gateway/auth/credentials"
	"grapevine/gateway/auth/requirement"
	"grapevine/gateway/exchange"
	"grapevine/gateway/trace"
)

// Record is a finished request. Its texts are short, printable, and have no credentials.
type Record struct {
	At            time.Time  `json:"at" doc:"when the request ended"`
	Node          string     `json:"node,omitempty" doc:"name of the node that served it"`
	Client        netip.Addr `json:"client,omitzero" doc:"address of the client"`
	Listener      string     `json:"listener,omitempty" doc:"the named listener that received it; missing for http and https"`
	Method        string     `json:"method,omitempty" doc:"method; missing if the request was not valid HTTP"`
	Host          string     `json:"host,omitempty" doc:"requested host"`
	Path          string     `json:"path,omitempty" doc:"requested path and query, with *** for query values and for what looks like a token"`
	Status        int        `json:"status" doc:"status of the response; 499 if the client left before it"`
	Code          string     `json:"code,omitempty" doc:"the gateway's error code, response_broken or client_gone; missing if the backend's response was passed on"`
	GRPCStatus    string     `json:"grpcStatus,omitempty" doc:"name of the status with which a backend has ended a gRPC call, such as UNAVAILABLE"`
	Cause         string     `json:"cause,omitempty" doc:"the error behind the code"`
	Setting       string     `json:"setting,omitempty" doc:"the settings that govern the code"`
	Observed      string     `json:"observed,omitempty" doc:"the requirement in the mode observe that would have refused the request, and why"`
	Consumer      string     `json:"consumer,omitempty" doc:"name of the consumer whose API key or password the request had"`
	Route         string     `json:"route,omitempty" doc:"id of the route"`
	RestrictedBy  string     `json:"restrictedBy,omitempty" doc:"id of another route whose access rules apply, such as one that protects the path"`
	Cluster       string     `json:"cluster,omitempty" doc:"id of the cluster"`
	Destination   string     `json:"destination,omitempty" doc:"address of the last destination that was tried"`
	Cache         string     `json:"cache,omitempty" doc:"what the cache did: hit, stale, collapsed, revalidated, miss or bypass; missing on a route without the cache"`
	DurationMs    float64    `json:"durationMs" doc:"time from the request's head to the end of the response, in milliseconds"`
	CorrelationID string     `json:"correlationId,omitempty" doc:"the id that the client received"`
	TraceID       string     `json:"traceId,omitempty" doc:"id of the request's trace"`
}

// IsGRPCError reports whether a backend has ended the call with another status than OK.
func (r *Record) IsGRPCError() bool { return r.GRPCStatus != "" && r.GRPCStatus != "OK" }

// Hide applies hide to the texts that may contain a part of the configuration, except for ids.
func (r *Record) Hide(hide func(string) string) {
	r.Host, r.Path, r.Cause, r.Destination = hide(r.Host), hide(r.Path), hide(r.Cause), hide(r.Destination)
}

// The code and the status of a request whose client left, as in the access log.
const (
	clientGone       = "client_gone"
	statusClientGone = 499
)

// outcome is how an exchange has ended. It is valid during the exchange's hooks.
type outcome struct {
	x      *exchange.Exchange
	err    error
	status int
	code   string
}

func outcomeOf(x *exchange.Exchange, err error) outcome {
	return outcome{x, err, cmp.Or(x.Response.Status, statusClientGone), x.FailureReason(err)}
}

// isOwnError reports whether the gateway has responded with an error, or has cut the response off.
func (o outcome) isOwnError() bool { return o.code != "" && o.code != clientGone }

func (o outcome) cause() string {
	switch x := o.x; {
	case !o.isOwnError():
		return ""
	case x.Reason != "" && x.Cause != nil:
		return x.Cause.Error()
	case x.Reason != "" && x.Detail != "":
		return x.Detail
	case x.BodyErr != nil:
		if why, is := errors.AsType[exchange.Refused](x.BodyErr); is {
			return "reading the response: " + why.Reason() + ": " + why.Error()
		}
		return "reading the response: " + x.BodyErr.Error()
	case o.err != nil:
		return o.err.Error()
	}
	return ""
}

// record copies all that it takes from the exchange.
func (o outcome) record() *Record {
	x, now := o.x, time.Now()
	r := &Record{
		At: now, Client: x.Request.Client.Unmap(), Status: o.status, DurationMs: float64(now.Sub(x.Started).Microseconds()) / 1000,
		Method: clip(x.Request.Method, maxName), Host: clip(hideUser(string(x.OriginalHost)), maxName), Path: clip(hideInTarget(x.OriginalTarget), maxPath),
		Code: clip(o.code, maxName), Cause: clip(hideInText(o.cause()), maxCause), CorrelationID: clip(x.CorrelationID, maxID),
		Route: x.Route, RestrictedBy: x.RestrictedBy,
		Cluster: x.Cluster, Destination: x.Destination, Cache: x.CacheResult().String(), GRPCStatus: x.Response.GRPCStatus.String(),
	}
	if f := requirement.Observed(x); f != nil {
		r.Observed = f.Error()
	}
	consumer, _ := credentials.ConsumerOf(x)
	r.Consumer = clip(consumer, maxName)
	if name := x.Request.Listener; name != "http" && name != "https" {
		r.Listener = name
	}
	if x.TraceID != (trace.ID{}) {
		r.TraceID = x.TraceID.String()
	}
	return r
}
