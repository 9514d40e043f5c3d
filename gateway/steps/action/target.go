package action

import (
	"bytes"
	"fmt"
	"regexp"
	"slices"

	"grapevine/gateway/routing"
	"grapevine/gateway/spec"
	"grapevine/internal/base/httpsyntax"
)

// maxPath is the maximum length of a rewritten path, in bytes. It is far above what servers accept, but prevents
// a rewrite from turning a short path into megabytes.
const maxPath = 64 << 10

// Target computes the request target for the backend. The zero Target changes nothing.
type Target struct {
	remove  int    // leading segments
	prefix  []byte // without a trailing slash; nil: none
	rewrite *rewrite
	query   *query
}

// NewTarget returns the target changes of a route: pathRemovePrefix, pathPrefix, rewrite and transforms.query.
func NewTarget(r *spec.Route) *Target {
	t := &Target{remove: len(r.PathRemovePrefix.Template().Segments)}
	if r.PathPrefix != "" && r.PathPrefix != "/" {
		t.prefix = []byte(r.PathPrefix)
	}
	if r.Rewrite != nil {
		t.rewrite = newRewrite(r)
	}
	if r.Changes != nil && r.Changes.Query != nil {
		t.query = newQuery(r.Changes.Query)
	}
	return t
}

// Apply returns the target for a path and a query. The path is as sent or canonical, see routing.Path. The query
// is empty or begins with "?". Neither is modified, but the result may share their memory.
//
// The error is a *routing.PathError if the rewritten path must not be forwarded, or an *exchange.QueryError if a
// parameter must be changed in a query that servers parse differently. Both are faults of the request.
func (t *Target) Apply(path, query []byte) (target []byte, err error) {
	if t.query != nil {
		if query, err = t.query.apply(query); err != nil {
			return nil, err
		}
	}
	if t.rewrite != nil {
		if path, err = t.rewrite.apply(path); err != nil {
			return nil, err
		}
		return join(path, query), nil
	}
	return t.replacePrefix(path, query), nil
}

// replacePrefix replaces the first segments by the prefix. It works on whole segments, so that it never decodes
// a byte or creates a dot segment.
func (t *Target) replacePrefix(path, query []byte) []byte {
	rest := httpsyntax.CutSegments(path, t.remove)
	switch {
	case t.prefix != nil:
		return slices.Concat(t.prefix, rest, query)
	case len(rest) == 0:
		return join(path[:len("/")], query)
	default:
		return join(rest, query)
	}
}

// removed returns the beginning of the path that Apply has removed from the target before, in canonical form and without
// a trailing slash. It is empty if a rewrite has changed more than that.
func (t *Target) removed(before, after []byte) []byte {
	path, _ := splitTarget(before)
	rest := httpsyntax.CutSegments(path, t.remove)
	if t.rewrite != nil {
		rest, _ = splitTarget(after)
		rest = rest[len("/"):] // the rewrite may have added it
	}
	prefix, ok := bytes.CutSuffix(path, rest)
	if !ok || len(prefix) == 0 {
		return nil
	}
	normal, _ := routing.Canonical(prefix) // empty if the rewrite has cut an escape
	return bytes.TrimSuffix(normal.Canonical, []byte("/"))
}

// join concatenates a path and a query. It copies only if necessary: if both are from the same target, the query
// still follows the path in memory.
func join(path, query []byte) []byte {
	end := len(path) + len(query)
	if len(query) == 0 || end <= cap(path) && &path[:end][len(path)] == &query[0] {
		return path[:end:end]
	}
	return append(path[:len(path):len(path)], query...)
}

// rewrite works like regexp.ReplaceAll. The expression is matched against the canonical path (see routing.Path),
// so that an encoding such as %70 neither hides a match nor causes a wrong one. Unmatched parts and captured
// groups keep their bytes as sent.
type rewrite struct {
	regex  *regexp.Regexp
	to     []byte
	policy routing.Policy
}

func newRewrite(r *spec.Route) *rewrite {
	regex := r.Rewrite.Regex
	if r.CaseInsensitive {
		regex = "(?i:" + regex + ")"
	}
	w := &rewrite{regex: regex.Compile(), to: []byte(r.Rewrite.To)}
	if r.PathPolicy != nil { // the policy's refusals are only for clients' paths
		w.policy = routing.NewPolicy(&spec.Route{PathPolicy: &spec.PathPolicy{Allow: r.PathPolicy.Allow}})
	}
	return w
}

func (w *rewrite) apply(raw []byte) ([]byte, error) {
	normal, err := routing.Canonical(raw)
	if err != nil {
		return nil, err
	}
	found := w.regex.FindAllSubmatchIndex(normal.Canonical, -1)
	if found == nil {
		return raw, nil
	}
	if &raw[0] != &normal.Canonical[0] {
		inRaw(found, routing.Offsets(raw))
	}
	replaced := make([]byte, 0, len(raw)+len(w.to))
	from := 0
	for _, match := range found {
		replaced = append(replaced, raw[from:match[0]]...)
		replaced = w.regex.Expand(replaced, w.to, raw, match)
		if from = match[1]; len(replaced)+len(raw)-from > maxPath {
			return nil, &routing.PathError{Path: string(raw), Problem: fmt.Sprintf("the rewrite makes the path longer than %d bytes", maxPath)}
		}
	}
	replaced = append(replaced, raw[from:]...)
	if len(replaced) == 0 || replaced[0] != '/' {
		replaced = append([]byte("/"), replaced...)
	}
	return w.forwardable(replaced)
}

// inRaw converts positions in the canonical path to positions in the raw one.
func inRaw(found [][]int, offsets []int) {
	for _, match := range found {
		for i, place := range match {
			if place >= 0 { // otherwise the group did not match
				match[i] = offsets[place]
			}
		}
	}
}

// forwardable returns the form of a rewritten path to forward, according to the same rule as for clients' paths.
func (w *rewrite) forwardable(raw []byte) ([]byte, error) {
	path, err := routing.Canonical(raw)
	switch {
	case err != nil:
		return nil, err
	case path.Marks&routing.DotSegment != 0:
		return nil, &routing.PathError{Path: string(raw), Problem: "the rewrite creates a dot segment"}
	case path.Restructured:
		raw = path.Canonical
	}
	if err := w.policy.Check(raw, path.Marks); err != nil {
		return nil, err
	}
	return raw, nil
}

func (t *Target) changesNothing() bool {
	return t.remove == 0 && t.prefix == nil && t.rewrite == nil && t.query == nil
}
