package analysis

import (
	"cmp"
	"fmt"
	"strings"

	"grapevine/gateway/spec"
	"grapevine/internal/base/escape"
)

// lintExemptions finds exemptions from gateway/config/edge that probably cover more than was intended.
func (s *linter) lintExemptions(written *spec.Edge) {
	const named = 5
	e := written.WithProfile()
	if (e.Enabled != nil && !*e.Enabled) || (e.PermitLimit+e.GlobalConcurrencyLimit == 0 && e.Rate == "") {
		return
	}
	exempted := make([][]string, len(written.BypassPathPrefixes))
	var dotted []string
	for r := range s.routes(true) {
		own := r.Spec
		if own.Path == "" {
			continue
		}
		for i, prefix := range written.BypassPathPrefixes {
			if strings.HasPrefix(strings.ToLower(string(own.Path))+"/", strings.ToLower(strings.TrimSuffix(string(prefix), "/"))+"/") {
				exempted[i] = append(exempted[i], r.ID)
			}
		}
		if *cmp.Or(e.ExemptExtensions, new(false)) && !r.RespondsItself() && (own.Limits == nil || own.Limits.Rate == "") && endsLikeAFile(own.Path.Template().Segments) {
			dotted = append(dotted, r.ID)
		}
	}
	for i, routes := range exempted {
		prefix := written.BypassPathPrefixes[i]
		if len(routes) > 1 {
			s.report(fmt.Sprintf("bypassPathPrefixes[%d]", i), string(prefix),
				fmt.Sprintf("exempts %d routes from the limits: %s; list only the paths that need it", len(routes), escape.CutList(routes, named)))
		}
	}
	if len(dotted) > 0 {
		s.report("exemptExtensions", "", fmt.Sprintf(
			"also exempts pages whose last segment has a dot, in the routes %s; give them limits.rate, or set exemptExtensions to false", escape.CutList(dotted, named)))
	}
}

// endsLikeAFile reports whether a template's last segment has a dot, or is a parameter, whose values may have one. A
// catch-all doesn't count, because it is how assets are served.
func endsLikeAFile(segments []spec.Segment) bool {
	if len(segments) == 0 {
		return false
	}
	last := segments[len(segments)-1]
	return last.Kind == spec.Parameter || (last.Kind == spec.Literal && strings.Contains(strings.Trim(last.Text, "."), "."))
}
