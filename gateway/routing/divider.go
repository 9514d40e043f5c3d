package routing

import (
	"slices"

	"grapevine/gateway/exchange"
)

// This file speeds up the search among many rules with the same host and path. The divider of such rules is the header or query
// parameter that best tells them apart. For example, if 1,000 routes for /api each require another value of X-Customer, that header is
// the divider. The rules are indexed by its value, so a request is compared only with the rules for its customer and with the rules
// that list no value for X-Customer.

// field is a header or a query parameter.
type field struct {
	name    string
	inQuery bool
}

// valueIn returns the field's value in a request. plain is false if a condition on it may be ambiguous.
func (f field) valueIn(r *Request) (value []byte, plain bool) {
	if !f.inQuery {
		value, _, plain = readField(r.Fields, f.name)
		return value, plain
	}
	query, err := exchange.ParseQuery(r.Query)
	n := 0
	for each := range query.Values(f.name) {
		value, n = []byte(each), n+1
	}
	return value, err == nil && n <= 1
}

// fields yields the field of each condition, with the values that it lists, if any. c may be nil.
func (c *Conditions) fields(yield func(field, []string) bool) {
	if c == nil {
		return
	}
	for i, each := range slices.Concat(c.Headers, c.Query) {
		if !yield(field{each.Name, i >= len(c.Headers)}, each.Values) {
			return
		}
	}
}

// valuesOf returns the values that the conditions accept for a field, or nil if they list none. c may be nil.
func (c *Conditions) valuesOf(wanted field) []string {
	for f, values := range c.fields {
		if f == wanted && len(values) > 0 {
			return values
		}
	}
	return nil
}

// dividerOf returns the field for which the candidates require the most different values. Only the first value of each condition is
// counted.
func dividerOf(all []*candidate) (divider field) {
	seen := map[field]map[string]bool{}
	for _, c := range all {
		for f, values := range c.conditions.fields {
			if len(values) == 0 {
				continue
			}
			if seen[f] == nil {
				seen[f] = map[string]bool{}
			}
			seen[f][values[0]] = true
			if len(seen[f]) > len(seen[divider]) {
				divider = f
			}
		}
	}
	return divider
}

// minDivided is the length from which a list gets a division. It is a variable for tests.
var minDivided = 16

// division is an index of a list's candidates by the values that they accept for the divider. Each slice of candidates is in order of
// precedence.
type division struct {
	divider field
	byValue map[string][]*candidate
	rest    []*candidate // the candidates that list no values for the divider
	others  []field      // the other fields on which the candidates in byValue have conditions
}

// divide chooses a divider for the candidates, which must be in order of precedence, and indexes them by it.
func divide(all []*candidate) *division {
	d := &division{divider: dividerOf(all), byValue: map[string][]*candidate{}}
	named := map[field]bool{d.divider: true}
	for _, c := range all {
		values := c.conditions.valuesOf(d.divider)
		if values == nil {
			d.rest = append(d.rest, c)
			continue
		}
		for _, value := range values {
			d.byValue[value] = append(d.byValue[value], c)
		}
		for f := range c.conditions.fields {
			if !named[f] {
				named[f], d.others = true, append(d.others, f)
			}
		}
	}
	return d
}

// possible returns the candidates of l that may match r, in two slices that are each in order of precedence: the candidates that
// accept r's value of the divider, and those that list no value. It returns the whole list as some if a condition may be ambiguous for
// r, or if r is announced by a CORS preflight, so that its header values are unknown.
func (l *list) possible(r *Request) (some, others []*candidate) {
	d := l.division.Load()
	if d == nil {
		d = divide(l.items)
		l.division.Store(d)
	}
	r.Steps += len(d.others)
	value, plain := d.divider.valueIn(r)
	for i := 0; plain && i < len(d.others); i++ {
		_, plain = d.others[i].valueIn(r)
	}
	if !plain || r.Announced != nil {
		return l.items, nil
	}
	return d.byValue[string(value)], d.rest
}
