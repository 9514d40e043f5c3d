package action

import (
	"maps"
	"net/url"
	"slices"

	"grapevine/gateway/exchange"
	"grapevine/gateway/spec"
)

// query removes and sets parameters of a raw query. The other parameters keep their bytes and their order.
type query struct {
	remove []string
	set    []parameter
}

// parameter is a parameter to set, with its encoded form "name=value".
type parameter struct{ name, encoded string }

func newQuery(s *spec.QueryChanges) *query {
	q := &query{remove: s.Remove}
	for _, name := range slices.Sorted(maps.Keys(s.Set)) {
		q.set = append(q.set, parameter{name, url.QueryEscape(name) + "=" + url.QueryEscape(s.Set[name])})
	}
	return q
}

// apply changes a query, which is empty or begins with "?". The result is empty if no parameters are left.
func (q *query) apply(raw []byte) ([]byte, error) {
	parsed, err := exchange.ParseQueryFor(raw, q.uses)
	switch {
	case err != nil:
		return nil, err
	case len(q.set) == 0 && !q.removesFrom(parsed):
		return raw, nil
	}
	changed := q.changed(parsed, len(raw))
	// A server that stops reading early would miss an appended parameter.
	if _, err := exchange.ParseQueryFor(changed, q.uses); err != nil {
		return nil, err
	}
	return changed, nil
}

func (q *query) uses(p exchange.Parameter) bool { return q.removes(p) || q.indexOf(p) >= 0 }

func (q *query) removesFrom(parsed exchange.Query) bool {
	for p := range parsed.All() {
		if q.removes(p) {
			return true
		}
	}
	return false
}

func (q *query) removes(p exchange.Parameter) bool {
	return slices.ContainsFunc(q.remove, p.Named)
}

// changed returns the changed query. A parameter that is set keeps its first position, or is appended.
func (q *query) changed(parsed exchange.Query, size int) []byte {
	for _, p := range q.set {
		size += len(p.encoded) + len("&")
	}
	changed := make([]byte, 0, size+len("?"))
	var done [32]bool // on the stack for up to 32 parameters
	isSet := append(done[:0], make([]bool, len(q.set))...)
	for p := range parsed.All() {
		i := q.indexOf(p)
		switch {
		case q.removes(p):
		case i < 0:
			changed = append(append(changed, separator(changed)), p.Raw...)
		case !isSet[i]:
			isSet[i] = true
			changed = append(append(changed, separator(changed)), q.set[i].encoded...)
		}
	}
	for i, p := range q.set {
		if !isSet[i] {
			changed = append(append(changed, separator(changed)), p.encoded...)
		}
	}
	return changed
}

// indexOf returns the index of p in the parameters to set, or -1.
func (q *query) indexOf(p exchange.Parameter) int {
	for i := range q.set {
		if p.Named(q.set[i].name) {
			return i
		}
	}
	return -1
}

func separator(written []byte) byte {
	if len(written) == 0 {
		return '?'
	}
	return '&'
}
