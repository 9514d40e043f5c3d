package action

import (
	"grapevine/gateway/exchange"
	"grapevine/gateway/spec"
)

// NewShareRequest returns the step that changes the fields of requests to single clusters of a split, or the zero Step if
// there are no such changes. It must follow the choice of the cluster.
func NewShareRequest(r *spec.Route) exchange.Step {
	byCluster := headersOfShares(r, func(s spec.Share) *spec.HeaderChanges { return s.Request })
	if len(byCluster) == 0 {
		return exchange.Step{}
	}
	return exchange.Step{Name: "split headers", Request: func(x *exchange.Exchange) bool {
		byCluster[x.Cluster].applyToRequest(&x.Request)
		return true
	}}
}

// NewShareResponse is like NewShareRequest, for responses. It leaves the gateway's own errors alone.
func NewShareResponse(r *spec.Route) exchange.Step {
	byCluster := headersOfShares(r, func(s spec.Share) *spec.HeaderChanges { return s.Response })
	if len(byCluster) == 0 {
		return exchange.Step{}
	}
	return exchange.Step{Name: "split response headers", Response: func(x *exchange.Exchange) {
		if x.Reason == "" {
			byCluster[x.Cluster].Apply(&x.Response.Fields)
		}
	}}
}

func headersOfShares(r *spec.Route, changes func(spec.Share) *spec.HeaderChanges) (byCluster map[string]*Headers) {
	for _, s := range r.Split {
		if changes(s) == nil {
			continue
		}
		if byCluster == nil {
			byCluster = map[string]*Headers{}
		}
		byCluster[string(s.Cluster)] = NewHeaders(changes(s))
	}
	return byCluster
}
