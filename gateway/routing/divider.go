package routing

import (
	"slices"

	"grapevine/gateway/exchange"
)

// A divider is the field that tells rules with the same path apart, such as the header with a customer's name.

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

// dividerOf returns the field for which the candidates have the most different values. Each counts with its first.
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

// division has the candidates of a list by the values that they accept for its divider. Each part is ranked.
type division struct {
	divider field
	byValue map[string][]*candidate
	rest    []*candidate // they list no values
	others  []field      // in the further conditions of byValue
}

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

// possible returns the candidates of a list in two ranked parts, without those that ask for another value than r has. It leaves
// none out if one of them may refuse r as ambiguous, or if r is a preflight, which has no values yet.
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
