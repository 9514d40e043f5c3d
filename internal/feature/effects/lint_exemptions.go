package effects

import (
	"cmp"
	"fmt"
	"strings"

	"grapevine/gateway/spec"
)

// lintExemptions finds exemptions from gateway/config/edge that probably cover more than was intended.
func (s *linter) lintExemptions(written *spec.Edge) {
	e := written.WithProfile()
	if e.Enabled != nil && !*e.Enabled || e.PermitLimit+e.GlobalConcurrencyLimit == 0 && e.Rate == "" {
		return
	}
	exempted := make([]idList, len(written.BypassPathPrefixes))
	var dotted idList
	for r := range s.routes(true) {
		own := r.Spec
		if own.Path == "" {
			continue
		}
		for i, prefix := range written.BypassPathPrefixes {
			if strings.HasPrefix(strings.ToLower(string(own.Path))+"/", strings.ToLower(strings.TrimSuffix(string(prefix), "/"))+"/") {
				exempted[i].add(r.ID)
			}
		}
		if *cmp.Or(e.ExemptExtensions, new(false)) && !r.RespondsItself() && (own.Limits == nil || own.Limits.Rate == "") && endsLikeAFile(own.Path.Template().Segments) {
			dotted.add(r.ID)
		}
	}
	for i, routes := range exempted {
		if prefix := written.BypassPathPrefixes[i]; routes.n > 1 {
			s.report(fmt.Sprintf("bypassPathPrefixes[%d]", i), string(prefix),
				fmt.Sprintf("exempts %d routes from the limits: %s; list only the paths that need it", routes.n, routes))
		}
	}
	if dotted.n > 0 {
		s.report("exemptExtensions", "", fmt.Sprintf(
			"also exempts pages whose last segment has a dot, in the routes %s; give them limits.rate, or set exemptExtensions to false", dotted))
	}
}

// endsLikeAFile reports whether a template's last segment has a dot, or is a parameter, whose values may have one. A
// catch-all doesn't count, because it is how assets are served.
func endsLikeAFile(segments []spec.Segment) bool {
	if len(segments) == 0 {
		return false
	}
	last := segments[len(segments)-1]
	return last.Kind == spec.Parameter || last.Kind == spec.Literal && strings.Contains(strings.Trim(last.Text, "."), ".")
}

// idList counts ids, and keeps the first ones.
type idList struct {
	first []string
	n     int
}

func (l *idList) add(id string) {
	if l.n++; l.n <= 5 {
		l.first = append(l.first, id)
	}
}

func (l idList) String() string {
	if l.n > len(l.first) {
		return fmt.Sprintf("%s and %d more", strings.Join(l.first, ", "), l.n-len(l.first))
	}
	return strings.Join(l.first, ", ")
}
