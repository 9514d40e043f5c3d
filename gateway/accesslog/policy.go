package accesslog

import (
	"math/rand/v2"
	"slices"

	"grapevine/gateway/auth/identity"
	"grapevine/gateway/exchange"
	"grapevine/gateway/spec"
)

// Policy defines which requests and fields are logged. It is immutable. A nil Policy logs nothing.
type Policy struct {
	fields []field
	// below is the number of successful requests to log, of 1<<32.
	below uint64

	settings *spec.AccessLog
	combined bool
	masked   *identity.Names
}

// NewPolicy returns the policy for a configuration section, or nil if that is nil or disabled. defaults are further
// fields among the default ones.
func NewPolicy(s *spec.AccessLog, defaults ...string) *Policy {
	if s == nil || s.Enabled != nil && !*s.Enabled {
		return nil
	}
	percent := 100.0
	if s.Sample != nil {
		percent = *s.Sample
	}
	p := &Policy{below: uint64(percent / 100 * (1 << 32)), settings: s, combined: s.Format == "combined", masked: identity.NewNames(alwaysMasked...)}
	for _, f := range fields {
		if len(s.Fields) == 0 && (!f.optional || slices.Contains(defaults, f.name)) || slices.Contains(s.Fields, f.name) {
			f.key = `,"` + f.name + `":`
			p.fields = append(p.fields, f)
		}
	}
	return p
}

// wants reports whether the request is logged. Failed requests always are.
func (p *Policy) wants(x *exchange.Exchange, err error) bool {
	if err != nil || x.Reason != "" || x.Response.Status >= 400 || x.Response.Status == 0 || x.Response.GRPCStatus.IsError() {
		return true
	}
	if slices.ContainsFunc(p.settings.SkipRoutes, func(r spec.RoutePattern) bool { return x.Route != "" && r.Matches(x.Route) }) {
		return false
	}
	return p.below == 1<<32 || uint64(rand.Uint32()) < p.below
}
