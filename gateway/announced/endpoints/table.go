package endpoints

import (
	"reflect"
	"slices"
	"strings"

	"grapevine/gateway/routing"
	"grapevine/gateway/spec"
)

// Table contains the endpoints of several lists. It is immutable.
type Table struct {
	// folded ignores the case of paths. It is nil if no endpoint requires a token.
	exact, folded *routing.Trie
}

// Endpoint is an endpoint of one or more lists. It has the claims of all of them, and the longest timeout.
type Endpoint struct {
	spec.Endpoint
	// Lists contains the digests of these lists. Endpoints of the same lists have equal values.
	Lists string
}

// In reports whether the endpoint is in a list.
func (e *Endpoint) In(l *List) bool { return strings.Contains(e.Lists, l.Digest) }

// NewTable merges lists.
func NewTable(lists []*List) *Table {
	byShape := map[string]*Endpoint{}
	for _, l := range lists {
		for _, e := range l.Endpoints {
			shape := e.Shape()
			if byShape[shape] == nil {
				byShape[shape] = &Endpoint{Endpoint: spec.Endpoint{Method: e.Method, Path: e.Path}}
			}
			byShape[shape].merge(&e, l)
		}
	}
	t := &Table{exact: newTrie(byShape, false)}
	if slices.ContainsFunc(lists, func(l *List) bool { return l.NeedsTokens }) {
		t.folded = newTrie(byShape, true)
	}
	return t
}

func (e *Endpoint) merge(other *spec.Endpoint, from *List) {
	e.Lists += from.Digest + " "
	e.Timeout = max(e.Timeout, other.Timeout)
	e.RequireAuth = e.RequireAuth || other.RequireAuth
	for _, claim := range other.Claims {
		if !e.requires(claim) {
			e.Claims = append(e.Claims, claim)
		}
	}
}

func (e *Endpoint) requires(claim spec.Claim) bool {
	return slices.ContainsFunc(e.Claims, func(own spec.Claim) bool { return reflect.DeepEqual(own, claim) })
}

// covers reports whether every caller of e may also call other.
func (e *Endpoint) covers(other *Endpoint) bool {
	if other == nil || other == e || !other.NeedsToken() {
		return true
	}
	return e.NeedsToken() && !slices.ContainsFunc(other.Claims, func(claim spec.Claim) bool { return !e.requires(claim) })
}

func newTrie(byShape map[string]*Endpoint, fold bool) *routing.Trie {
	edit := (*routing.Trie)(nil).Edit()
	for shape, e := range byShape {
		route := spec.Route{Path: e.Path, CaseInsensitive: fold}
		if e.Method != "" {
			route.Methods = []spec.Method{e.Method}
		}
		if head := (spec.Endpoint{Method: "HEAD", Path: e.Path}); e.Method == "GET" && byShape[head.Shape()] == nil {
			route.Methods = append(route.Methods, head.Method)
		}
		edit.Insert(routing.NewRule(shape, &route, e))
	}
	return edit.Done()
}
