package action

import (
	"maps"
	"slices"
	"strings"

	"grapevine/gateway/exchange"
	"grapevine/gateway/spec"
)

// NewSecurityHeaders returns the step that adds security headers to responses, or the zero Step if s is nil or
// disabled. The step doesn't change headers that a response already has, and doesn't add headers that the route r
// removes.
func NewSecurityHeaders(s *spec.SecurityHeaders, r *spec.Route) exchange.Step {
	if !s.IsEnabled() {
		return exchange.Step{}
	}
	values := spec.DefaultSecurityHeaders()
	for name, value := range s.Headers {
		maps.DeleteFunc(values, func(other spec.HeaderName, _ spec.HeaderValue) bool {
			return strings.EqualFold(string(other), string(name))
		})
		values[name] = value
	}
	if r.Changes != nil && r.Changes.Response != nil {
		removed := r.Changes.Response.Remove
		maps.DeleteFunc(values, func(name spec.HeaderName, _ spec.HeaderValue) bool {
			return slices.ContainsFunc(removed, func(other spec.HeaderName) bool { return sameField([]byte(name), string(other)) })
		})
	}
	maps.DeleteFunc(values, func(_ spec.HeaderName, value spec.HeaderValue) bool { return value == "" })
	names := slices.Sorted(maps.Keys(values))
	fields := fieldsOf(values)
	return exchange.Step{Name: "security headers", Response: func(x *exchange.Exchange) {
		for i, name := range names {
			if !x.Response.Fields.Has(string(name)) {
				x.Response.Fields = append(x.Response.Fields, fields[i])
			}
		}
	}}
}
