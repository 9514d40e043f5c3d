package endpoints

import (
	"bytes"
	"strings"
	"sync"

	"grapevine/gateway/routing"
)

var requests = sync.Pool{New: func() any { return new(routing.Request) }}

// Match returns the endpoint of a request, or nil. If only the method doesn't match, allow lists the methods that do.
// target is the path and query as the instance would receive them. The error is a *routing.PathError.
func (t *Table) Match(method string, target []byte) (e *Endpoint, allow []string, err error) {
	raw, _, _ := bytes.Cut(target, []byte("?"))
	path, err := routing.Canonical(raw)
	if err != nil {
		return nil, nil, err
	}
	e, allow = lookUp(t.exact, method, path.Canonical)
	if e != nil && t.folded != nil && t.ambiguous(e, strings.ToUpper(method), raw, path) {
		return nil, nil, &routing.PathError{
			Path: string(raw), Problem: `servers that ignore case, decode escapes or cut segments at ";" would read it as a protected endpoint`,
		}
	}
	return e, allow, nil
}

// ambiguous reports whether a service may pass a request for e to an endpoint that requires more. For example,
// Express passes /orders/EXPORT to the handler of /orders/export, not to the handler of /orders/{id}.
func (t *Table) ambiguous(e *Endpoint, method string, raw []byte, path routing.Path) bool {
	if other, _ := lookUp(t.folded, method, path.Canonical); !e.covers(other) {
		return true
	}
	return path.Marks != 0 && t.ambiguousWhenDecoded(e, method, raw, path)
}

func (t *Table) ambiguousWhenDecoded(e *Endpoint, method string, raw []byte, path routing.Path) bool {
	readings := routing.Policy{}.Lenient(path)
	if path.Marks&routing.DotSegment != 0 { // the route has kept them
		readings = routing.Policy{}.Unresolved(raw)
	}
	for seen := range readings {
		exact, _ := lookUp(t.exact, method, seen)
		folded, _ := lookUp(t.folded, method, seen)
		if !e.covers(exact) || !e.covers(folded) {
			return true
		}
	}
	return false
}

func lookUp(trie *routing.Trie, method string, path []byte) (_ *Endpoint, allow []string) {
	r := requests.Get().(*routing.Request)
	r.Method, r.Path = method, path
	found := trie.Match(r)
	r.Method, r.Path = "", nil
	requests.Put(r)
	if found.Rule == nil {
		return nil, found.Allow
	}
	return found.Rule.Value.(*Endpoint), nil
}
