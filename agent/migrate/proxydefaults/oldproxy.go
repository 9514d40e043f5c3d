// Package proxydefaults describes how the proxies from which users migrate behave where their configuration says nothing.
// Every translator applies these defaults to its routes. See docs/design/configuration.md#import.
package proxydefaults

import (
	"slices"
	"strings"
	"time"

	"grapevine/gateway/spec"
)

// Defaults are the default settings of another proxy that differ from the gateway's. The zero value describes the gateway.
type Defaults struct {
	// Timeout is how long the proxy waits for the head of a response.
	Timeout time.Duration
	// KeepsSlashes means that a backend receives repeated slashes if the route doesn't change the path.
	KeepsSlashes bool
	// ForwardsProbes means that a backend receives paths such as /health.
	ForwardsProbes bool
	// AddsOnlyToSuccesses means that add_header without "always" leaves errors unchanged.
	AddsOnlyToSuccesses bool
	// HSTS is the Strict-Transport-Security of hosts with a certificate.
	HSTS string
}

// The known proxies.
var (
	Nginx        = Defaults{Timeout: time.Minute, KeepsSlashes: true, ForwardsProbes: true, AddsOnlyToSuccesses: true}
	IngressNginx = Defaults{Timeout: time.Minute, KeepsSlashes: true, ForwardsProbes: true, AddsOnlyToSuccesses: true, HSTS: "max-age=31536000; includeSubDomains"}
	// Traefik waits without a limit, for which a route has no value.
	Traefik = Defaults{Timeout: 24 * time.Hour, ForwardsProbes: true}
	// YARP's timeout is a setting of its clusters.
	YARP = Defaults{ForwardsProbes: true}
)

// Apply completes a route that forwards requests. It keeps what the translator has set. The defaults for headers are left
// to the translator, because their order among its own changes matters.
func (d Defaults) Apply(r *spec.Route) {
	if r.Timeout == 0 {
		r.Timeout = spec.Duration(d.Timeout)
	}
	changesPath := r.Rewrite != nil || r.PathPrefix != "" || r.PathRemovePrefix != ""
	if d.KeepsSlashes && !changesPath && r.PathPolicy == nil {
		r.PathPolicy = &spec.PathPolicy{Keep: []string{"emptySegment"}}
	}
	if d.ForwardsProbes && r.Hosts != nil && ProbePathsOf(r) != nil {
		r.ServeProbePaths = true
	}
}

// AddRate adds a rate limit. It returns false if there are two others already.
func AddRate(l *spec.Limits, policy spec.Name) bool {
	switch {
	case l.Rate == "" || l.Rate == policy:
		l.Rate = policy
	case l.SecondRate == "":
		l.SecondRate = policy
	default:
		return l.SecondRate == policy
	}
	return true
}

// ProbePathsOf returns the default paths of probes that the path of a route may match.
func ProbePathsOf(r *spec.Route) (paths []spec.Prefix) {
	probes := spec.DefaultProbePaths()
	matches := matcher(r)
	for _, path := range slices.Concat(probes.Live, probes.Ready, probes.Startup) {
		if matches(string(path)) || matches(string(path)+"/") {
			paths = append(paths, path)
		}
	}
	return paths
}

func matcher(r *spec.Route) func(path string) bool {
	if r.PathRegex != "" {
		var regex spec.Regex
		if regex.UnmarshalText([]byte(r.PathRegex)) != nil {
			return func(string) bool { return false }
		}
		return regex.Whole().MatchString
	}
	start, _, hasParameter := strings.Cut(string(r.Path), "{")
	if r.CaseInsensitive {
		start = strings.ToLower(start)
	}
	return func(path string) bool {
		return path == start || (strings.HasPrefix(path, start) && (hasParameter || start == ""))
	}
}

// CoversRange reports whether outer has all addresses of inner.
func CoversRange(outer, inner spec.CIDR) bool {
	return outer.Prefix().Bits() <= inner.Prefix().Bits() && outer.Prefix().Contains(inner.Prefix().Addr())
}
