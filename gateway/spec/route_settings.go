package spec

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"
)

// This file has the routes that are only settings, such as {timeout: 2m}. They apply to the route that the service with their id
// announces.

// MaxReach limits the hosts of a Reach, and its paths.
const MaxReach = 100

// Reach has the hosts and paths of the team that has written settings. They mean the same as in a Grant.
type Reach struct {
	Hosts []Host   `json:"hosts,omitzero" owner:"none" doc:"the hosts of the token"`
	Paths []string `json:"paths,omitzero" owner:"none" doc:"the paths of the token"`
}

func (r *Reach) check(c *checks) {
	atMost(c, "hosts", r.Hosts, MaxReach)
	c.limit("paths", len(r.Paths), MaxReach, "entries")
}

// Covers reports whether a path on some hosts is within the reach. A nil reach covers everything.
func (r *Reach) Covers(hosts []Host, path Path) bool {
	if r == nil {
		return true
	}
	g := Grant{Hosts: r.Hosts, Paths: r.Paths}
	return g.CoversHosts(hosts...) && g.CoversPath(path.Template())
}

// IsSettings reports whether the route says neither which requests it gets nor where they go. r may be nil.
func (r *Route) IsSettings() bool {
	return r != nil && r.IsEnabled() && r.hasOnlySettings()
}

func (r *Route) hasOnlySettings() bool {
	return r.Path == "" && r.PathRegex == "" && len(r.Hosts) == 0 && !r.HasTarget()
}

// HasTarget reports whether the route has one of the fields that say where its requests go.
func (r *Route) HasTarget() bool {
	return slices.ContainsFunc(r.targets(), func(target choice) bool { return target.given })
}

// MeantAsSettings reports whether r is settings, and doesn't only look so because faults have kept a field from being read.
func (r *Route) MeantAsSettings(faults Faults) bool {
	return r.IsSettings() && !r.needsPath(func(field string) bool {
		return slices.ContainsFunc(faults, func(f Fault) bool {
			_, below := after(f.Field, field)
			return below
		})
	})
}

// needsPath reports whether a field that only a complete route has is unreadable.
func (r *Route) needsPath(failed func(field string) bool) bool {
	return failed("path") || failed("pathRegex") || failed("hosts") ||
		slices.ContainsFunc(r.targets(), func(target choice) bool { return failed(target.name) })
}

// isSettings reports whether the checks that need a path or hosts have to wait for the announcement. Settings keep their
// fields while they are disabled.
func (c *checks) isSettings(r *Route) bool { return r.hasOnlySettings() && !r.needsPath(c.failed) }

// SetsPrefix reports whether settings replace the pathRemovePrefix of the announcement.
func (r *Route) SetsPrefix() bool { return r.PathRemovePrefix != "" || r.Rewrite != nil }

// AppliedTo returns the announced route with the settings r. The result requires the tokens of both, and stays subject to guards.
// Some of its fields may contradict each other.
func (r *Route) AppliedTo(announced *Route) *Route {
	both := *r
	both.Hosts, both.Path, both.Cluster = announced.Hosts, announced.Path, announced.Cluster
	both.InheritAccess, both.Within = true, nil
	both.Description = cmp.Or(r.Description, announced.Description)
	if r.Labels == nil {
		both.Labels = announced.Labels
	}
	if !r.SetsPrefix() {
		both.PathRemovePrefix = announced.PathRemovePrefix
	}
	if !announced.NeedsToken() {
		return &both
	}
	both.RequireAuth, both.AllowAnonymous = true, false
	both.Auth = cmp.Or(r.Auth, announced.Auth)
	if r.Auth != nil {
		both.Auth = new(*r.Auth)
		both.Auth.Mode = ""
		both.Auth.Claims = slices.Concat(cmp.Or(announced.Auth, new(RouteAuth)).Claims, r.Auth.Claims)
	}
	return &both
}

// Replacing returns the stored settings r with the restrictions of a file's settings, except the fields that r sets itself. Its
// author may not have seen the file.
func (r *Route) Replacing(inFile *Route) *Route {
	return r.WithRestrictionsOf(inFile).WithRestrictionsOf(r)
}

// OnlyRestrictions returns the settings r without the fields that don't keep requests from the service.
func (r *Route) OnlyRestrictions() *Route {
	kept := (&Route{Methods: r.Methods, Headers: r.Headers, Query: r.Query, ExactPath: r.ExactPath, Limits: r.Limits, UnlimitedClients: r.UnlimitedClients}).WithRestrictionsOf(r)
	if !r.NeedsToken() { // an optional token would replace the one that the provider requires
		kept.Auth = nil
	} else if r.Auth != nil {
		kept.Auth = new(*r.Auth)
		kept.Auth.OverrideEndpoints = false
	}
	return kept
}

// IsSettings reports whether a stored value is valid settings. It decodes no route that has a path.
func IsSettings(key string, value []byte) bool {
	var where struct{ Path, PathRegex string }
	if !strings.HasPrefix(key, root+"/routes/") || json.Unmarshal(value, &where) != nil || where.Path+where.PathRegex != "" {
		return false
	}
	decoded, err := DecodeStored(key, value)
	r, _ := decoded.Value.(*Route)
	return err == nil && r.IsSettings()
}
