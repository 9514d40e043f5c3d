package analysis

import (
	"bytes"
	"regexp"
	"slices"
	"strings"

	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/gateway/steps/action"
)

// This file guesses sample paths for routes with a rewrite, which can turn a harmless path into a protected one. A regular
// expression can't be inverted in general, so the guesses use only its literal beginning, and each guess is verified with the
// real rewrite.

// forwardedPath returns the path that the backend receives, or nil if the route refuses it.
func forwardedPath(t *action.Target, path string) []byte {
	if path == "" {
		return nil
	}
	target, _ := t.Apply([]byte(path), nil)
	target, _, _ = bytes.Cut(target, []byte("?"))
	return target
}

// replacedText returns the literal text with which the expression of a route's rewrite begins, or "".
func replacedText(r *spec.Route) string {
	if r.Rewrite == nil {
		return ""
	}
	expression, err := regexp.Compile(strings.TrimPrefix(string(r.Rewrite.Regex), "^"))
	if err != nil {
		return ""
	}
	text, _ := expression.LiteralPrefix()
	return text
}

// isNoSample reports whether a guessed path is useless as a sample, because it is not in the canonical form that routes match.
func isNoSample(path string) bool {
	return !strings.HasPrefix(path, "/") || strings.Contains(path, "//")
}

// rewrittenPaths returns paths that a route's rewrite probably changes.
func rewrittenPaths(r *spec.Route) []string {
	old := replacedText(r)
	if old == "" {
		return nil
	}
	return slices.DeleteFunc([]string{old, old + "x", old + "/x"}, isNoSample)
}

// rewrittenTo returns other paths that a route's rewrite turns into wanted. For example, if it replaces ^/old/(.*) by /admin/$1,
// the result for /admin/users is /old/users.
func rewrittenTo(r *spec.Route, wanted string) (found []string) {
	old := replacedText(r)
	if old == "" {
		return nil
	}
	replacement, _, _ := strings.Cut(r.Rewrite.To, "$")
	target := action.NewTarget(r)
	for i := range len(wanted) {
		rest, matches := strings.CutPrefix(wanted[i:], replacement)
		if !matches {
			continue
		}
		head := wanted[:i] + old
		for _, guess := range slices.DeleteFunc([]string{head + rest, head + "/" + rest, head + strings.TrimPrefix(rest, "/")}, isNoSample) {
			isNew := guess != wanted && !slices.Contains(found, guess)
			if isNew && bytes.EqualFold(forwardedPath(target, guess), []byte(wanted)) {
				found = append(found, guess)
			}
		}
	}
	return found
}

// rewrittenInto returns paths that r rewrites into a path that the route closed refuses. sample is a path of closed.
func rewrittenInto(r, closed *plan.Route, sample string) []string {
	if r.Spec.Rewrite == nil {
		return nil
	}
	target := action.NewTarget(r.Spec)
	found := rewrittenTo(r.Spec, string(forwardedPath(target, sample)))
	for _, path := range rewrittenPaths(r.Spec) {
		result := string(forwardedPath(target, path))
		if result != path && matchesPath(closed, result) && string(forwardedPath(target, result)) == result {
			found = append(found, path)
		}
	}
	return found
}
