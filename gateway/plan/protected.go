package plan

import (
	"cmp"
	"net/url"
	"path"
	"slices"
	"strings"

	"grapevine/gateway/routing"
	"grapevine/gateway/routing/pathregex"
	"grapevine/gateway/spec"
	"grapevine/internal/base/xslices"
)

// This file says which routes protect their paths, and at which backends. Package selection applies that to requests.

// NeedsToken reports whether the route refuses requests without a token, for whichever reason.
func (r *Route) NeedsToken() bool { return r.Tokens != nil && r.Tokens.Mode == spec.ModeRequired }

// StatesAccess reports whether an operator has said who may use the route: it has a check, or is public on purpose.
func (r *Route) StatesAccess() bool { return r.IsPublic() || (r.HasCheck() && !r.isOnlyAnnounced()) }

// Protects reports whether the route has a check, needs the token of the default provider, or is private. r may be nil.
func (r *Route) Protects() bool {
	return r != nil && (r.HasCheck() || (r.defaultTokens && r.NeedsToken()) || !r.Spec.OnDefaultListener())
}

// DecidesAccess reports whether the route protects its path, or makes it public.
func (r *Route) DecidesAccess() bool { return r.Protects() || (r.StatesAccess() && r.Spec.IsEnabled()) }

// HasTarget reports whether the route names backends or files, even if it is disabled or invalid.
func (r *Route) HasTarget() bool { return r.Spec.Static != nil || r.BackendSet() != "" }

// HasContent reports whether the route forwards requests or serves files. A redirect or a fixed response reveals nothing.
func (r *Route) HasContent() bool {
	return !r.Invalid && (r.Cluster != nil || r.Split != nil || r.Spec.Static != nil)
}

// HasRateLimit reports whether the route has a rate limit or a quota.
func (r *Route) HasRateLimit() bool { return r.Spec.Limits != nil && r.Spec.Limits.Rate != "" }

// OperatorsRoute returns the route that the store or a file has for the key, even if it is disabled or a service replaces it. It
// also returns an announced route whose settings protect it, and nil for a generated route. v may be nil.
func (v *Result) OperatorsRoute() *Route {
	if v == nil {
		return nil
	}
	r := cmp.Or(v.Replaced, v.Route, v.Disabled)
	if r == nil || r.isOnlyAnnounced() || r.Spec.ManagedBy != "" || (r.Spec.Path == "" && r.Spec.PathRegex == "") {
		return nil
	}
	return r
}

// ProtectingRoutes returns the OperatorsRoute, and the other announced routes of the key whose settings protect them. v may be nil.
func (v *Result) ProtectingRoutes() (all []*Route) {
	first := v.OperatorsRoute()
	if first != nil {
		all = append(all, first)
	}
	if r := v.GetRoute(); r != nil && r.HasSettings() {
		for _, each := range append([]*Route{r}, r.SideRoutes()...) {
			if each != first && !each.isOnlyAnnounced() {
				all = append(all, each)
			}
		}
	}
	return all
}

// ChangesPath reports whether the backend receives another path than the client sends.
func (r *Route) ChangesPath() bool {
	return r.Spec.PathRemovePrefix != "" || r.Spec.PathPrefix != "" || r.Spec.Rewrite != nil
}

// ForwardedPath returns the route's path as its backend receives it. It is a catch-all if that can't be known.
func (r *Route) ForwardedPath() spec.Template {
	s := r.Spec
	if s.Rewrite != nil || s.PathRegex != "" {
		return spec.Template{Segments: []spec.Segment{{Kind: spec.CatchAll}}}
	}
	own := s.Path.Template().Segments
	kept := own[min(len(own), len(s.PathRemovePrefix.Template().Segments)):]
	return spec.Template{Segments: slices.Concat(spec.Path(s.PathPrefix).Template().Segments, kept)}
}

// Files returns a copy of the route whose ForwardedPath has the names of the files that it serves, or nil if it serves none.
func (r *Route) Files() *Route {
	files := cmp.Or(r.Spec.Static, r.Spec.StaticFirst)
	if files == nil {
		return nil
	}
	s := new(*r.Spec)
	name := (&url.URL{Path: path.Join("/", files.Directory, files.File)}).EscapedPath()
	if files.File != "" {
		s.Path, s.PathRegex, s.PathRemovePrefix, s.PathPrefix = spec.Path(name), "", "", ""
	} else {
		s.PathRemovePrefix, s.PathPrefix = files.RemovedFrom(r.Spec), spec.Prefix(name)
	}
	s.Rewrite = nil
	view := new(*r)
	view.Spec = s
	return view
}

// FoldedRule returns a rule with the route's hosts and conditions that is matched against paths in lower case. With atBackend, it has
// the paths that the backend receives. If the route protects its path, the rule includes the paths below it, and holds on all
// listeners, for all clients and at all times.
func (r *Route) FoldedRule(atBackend bool) *routing.Rule {
	s := *r.Spec
	s.Hosts = xslices.Except(s.Hosts, "")                          // an invalid route may have unreadable ones
	if s.PathRegex != "" && !s.CaseInsensitive && s.RejectsAll() { // it often refuses all names but one, such as .well-known
		s.PathRegex = spec.Regex(pathregex.KeepExcludedLetters(string(s.PathRegex)))
	}
	s.Order, s.CaseInsensitive = 0, s.PathRegex != ""
	protects := !r.isOnlyAnnounced() && r.Protects()
	if protects {
		s.Listeners, s.Clients, s.ExactPath = []spec.ListenerName{routing.AnyListener}, nil, false
		s.ActiveFrom, s.ActiveUntil = spec.Time{}, spec.Time{}
	}
	rule := routing.NewRule(r.ID, &s, r)
	rule.Restricted = protects
	if atBackend && r.ChangesPath() {
		rule.Regex, rule.Path = nil, r.ForwardedPath()
	}
	if protects && rule.Path.Literals() > 0 && !rule.Path.CatchAll() {
		rule.Path.Segments = append(rule.Path.Segments, spec.Segment{Kind: spec.CatchAll})
	}
	for i, segment := range rule.Path.Segments {
		rule.Path.Segments[i].Text = string(routing.AppendLowerCase(nil, []byte(segment.Text)))
	}
	return rule
}

// TrustedHeaders returns the headers that the route's backend takes on trust, in lower case. It verifies credentials itself.
func (r *Route) TrustedHeaders() (names []string) {
	if r.Spec.ForwardAuth == nil {
		return nil
	}
	for _, header := range r.Spec.ForwardAuth.ResponseHeaders {
		if name := strings.ToLower(string(header)); name != "authorization" && name != "cookie" {
			names = append(names, name)
		}
	}
	return names
}

// ProtectsWhileDisabled reports whether the result has a disabled route that keeps its paths closed. v may be nil.
func (v *Result) ProtectsWhileDisabled() bool {
	r := v.OperatorsRoute()
	return r.Protects() && r == v.Disabled && r.HasTarget()
}
