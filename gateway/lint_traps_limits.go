package gateway

import (
	"iter"
	"slices"
	"time"

	"grapevine/gateway/spec"
)

// These traps leave a limit or a duration without an effect. lint_traps.go lists them.

func (s *trapSearch) unusedLifetime(r *route) finding {
	own, rule := r.planned.Spec, r.planned.Tokens
	if !own.Cache.IsEnabled() || own.Cache.Lifetime == 0 {
		return finding{}
	}
	const problem = "has no effect, because every request has an identity: let the backend send public or s-maxage"
	hasCredential := own.Credentials != nil || (rule != nil && rule.Mode == spec.ModeRequired)
	knowsCallers := own.Credentials != nil || rule != nil || own.ClientCertificate != nil // perCaller needs one of these
	switch {
	case hasCredential && !own.Cache.PerCaller:
		return finding{field: "cache.lifetime", problem: problem + ", or set cache.perCaller"}
	case own.ForwardAuth != nil && (!own.Cache.PerCaller || !knowsCallers):
		return finding{field: "cache.lifetime", causes: []string{r.planned.Key}, problem: problem}
	}
	return finding{}
}

func (s *trapSearch) cappedBody(r *route) finding {
	own := r.planned.Spec
	if len(own.Listeners) > 0 || !s.exceedsEdge(own.Limits, slices.Values(own.ServedOn())) { // other nodes may give named listeners their own limits
		return finding{}
	}
	return finding{
		field: "limits.maxBodyBytes", value: own.Limits.MaxBodyBytes.String(),
		problem: "has no effect: raise maxBodyBytes of " + edgeKey + ", which limits all routes to " + s.plan.Settings.Edge.MaxBodyBytes.String(),
	}
}

// exceedsEdge reports whether limits, which may be nil, allow larger bodies than gateway/config/edge does, and none of
// the listeners replaces that section.
func (t *Table) exceedsEdge(limits *spec.Limits, listeners iter.Seq[spec.ListenerName]) bool {
	edge := &t.plan.Settings.Edge
	enabled := edge.Enabled == nil || *edge.Enabled
	if !enabled || limits == nil || edge.MaxBodyBytes == 0 || limits.MaxBodyBytes <= edge.MaxBodyBytes {
		return false
	}
	for name := range listeners {
		if l := t.plan.Settings.Listeners[name].Spec; l != nil && l.Edge != nil {
			return false
		}
	}
	return true
}

func (s *trapSearch) cappedTimeout(r *route) finding {
	const problem = "is limited to the cap in " + timeoutsKey + ", after which clients receive 504: raise cap"
	limit, own := s.plan.Settings.Timeouts.Cap, r.planned.Spec.Timeout
	if limit == 0 {
		return finding{}
	}
	if own > limit {
		return finding{field: "timeout", value: own.String(), problem: problem}
	}
	for _, c := range r.planned.Forwards() {
		if resilience := c.Policy.Resilience; own == 0 && resilience != nil && resilience.Timeout > limit {
			return finding{problem: "resilience.timeout of its cluster " + problem}
		}
	}
	return finding{}
}

func (s *trapSearch) lateRetry(r *route) finding {
	retry := r.planned.Spec.Retry
	if retry == nil || retry.Attempts == 0 || !slices.Contains(retry.On, "timeout") {
		return finding{}
	}
	for _, c := range r.planned.Forwards() {
		if time.Duration(retry.PerTryTimeout) >= s.plan.Settings.Bounds(r.planned.Spec, c.Policy).Timeout {
			return finding{field: "retry.perTryTimeout", value: retry.PerTryTimeout.String(), problem: "leaves no time for a retry, " +
				"because timeout limits all attempts together: lower it, or raise timeout"}
		}
	}
	return finding{}
}

func (s *trapSearch) lateComments(r *route) finding {
	own := r.planned.Spec
	if own.KeepAliveComments == 0 || time.Duration(own.KeepAliveComments) < s.plan.Settings.Bounds(own, new(spec.Cluster)).Idle {
		return finding{}
	}
	return finding{field: "keepAliveComments", value: own.KeepAliveComments.String(), problem: "has no effect, " +
		"because idleTimeout ends a silent stream first: lower it, or raise idleTimeout"}
}
