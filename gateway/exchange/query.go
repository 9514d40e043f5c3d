package exchange

import (
	"bytes"
	"fmt"
	"iter"

	"grapevine/internal/base/httpsyntax"
)

// maxParameters is the default of PHP's setting max_input_vars. PHP ignores all further parameters.
const maxParameters = 1000

// Query is a request's query that all servers parse alike, as far as the syntax of
// application/x-www-form-urlencoded is concerned. It shares the memory of the raw query. The zero Query has no
// parameters.
type Query struct{ raw []byte }

// Parameter is one parameter of a query. Its slices are as sent.
type Parameter struct{ Raw, Name, Value []byte }

// QueryError is the error for a query that servers may parse differently.
type QueryError struct{ Problem string }

func (e *QueryError) Error() string { return "query: " + e.Problem }

// ParseQuery checks a raw query, with or without its question mark. It refuses what servers parse differently:
// ";", which some treat as "&" (golang/go#25192), "%" without two hex digits, NUL, raw or encoded, "#", control
// characters and spaces, and more than 1000 parameters. The error is a *QueryError. A valid query costs no
// allocation.
func ParseQuery(raw []byte) (Query, error) {
	raw = bytes.TrimPrefix(raw, []byte("?"))
	if n := bytes.Count(raw, []byte("&")) + 1; n > maxParameters {
		return Query{}, refuseQuery("%d parameters exceed the limit of %d", n, maxParameters)
	}
	for i, c := range raw {
		if c > ' ' && c != ';' && c != '#' && c != '%' && c != 0x7f {
			continue
		}
		if c != '%' {
			return Query{}, refuseQuery("unescaped %q", c)
		}
		switch value, ok := unescape(raw[i:]); {
		case !ok:
			return Query{}, refuseQuery("%q is not a valid escape", raw[i:min(i+3, len(raw))])
		case value == 0:
			return Query{}, refuseQuery("%s is an encoded NUL", raw[i:i+3])
		}
	}
	return Query{raw}, nil
}

// ParseQueryFor is like ParseQuery for a caller that uses only some parameters. It refuses a query only if servers may
// differ about one of them.
func ParseQueryFor(raw []byte, uses func(Parameter) bool) (Query, error) {
	q, err := ParseQuery(raw)
	if err == nil {
		return q, nil
	}
	q.raw = bytes.TrimPrefix(raw, []byte("?"))
	isSeparator := func(c rune) bool { return c <= ' ' || c == ';' || c == '#' }
	// Servers that stop early may miss any parameter.
	mayStop := bytes.Count(raw, []byte("&"))+bytes.Count(raw, []byte(";")) >= maxParameters ||
		bytes.ContainsFunc(raw, func(c rune) bool { return c != ';' && isSeparator(c) })
	for p := range q.All() {
		if _, unclear := ParseQuery(p.Raw); unclear == nil && !mayStop {
			continue
		}
		for part := range bytes.FieldsFuncSeq(p.Raw, isSeparator) {
			name, _, _ := bytes.Cut(part, []byte("="))
			name, _, _ = bytes.Cut(name, []byte("%00"))
			if uses(Parameter{Name: name}) || bytes.Contains(bytes.ToLower(name), []byte("%u")) { // IIS decodes %uXXXX
				return Query{}, err
			}
		}
		if uses(p) {
			return Query{}, err
		}
	}
	return q, nil
}

func refuseQuery(problem string, args ...any) error {
	return &QueryError{fmt.Sprintf(problem, args...)}
}

// All yields the parameters in order. Empty ones, as in a&&b, are skipped.
func (q Query) All() iter.Seq[Parameter] {
	return func(yield func(Parameter) bool) {
		for rest, more := q.raw, len(q.raw) > 0; more; {
			var piece []byte
			if piece, rest, more = bytes.Cut(rest, []byte("&")); len(piece) == 0 {
				continue
			}
			name, value, _ := bytes.Cut(piece, []byte("="))
			if !yield(Parameter{Raw: piece, Name: name, Value: value}) {
				return
			}
		}
	}
}

// Values yields each decoded value of name in order.
func (q Query) Values(name string) iter.Seq[string] {
	return func(yield func(string) bool) {
		for p := range q.All() {
			if p.Named(name) && !yield(p.Decoded()) {
				return
			}
		}
	}
}

// Named reports whether the decoded name is equal to name. Case matters.
func (p Parameter) Named(name string) bool {
	i := 0
	for raw := p.Name; len(raw) > 0; i++ {
		c, width := formByte(raw)
		if i >= len(name) || name[i] != c {
			return false
		}
		raw = raw[width:]
	}
	return i == len(name)
}

// Decoded returns the decoded value, with "+" as a space.
func (p Parameter) Decoded() string {
	if bytes.IndexByte(p.Value, '%') < 0 && bytes.IndexByte(p.Value, '+') < 0 {
		return string(p.Value)
	}
	decoded := make([]byte, 0, len(p.Value))
	for raw := p.Value; len(raw) > 0; {
		c, width := formByte(raw)
		decoded, raw = append(decoded, c), raw[width:]
	}
	return string(decoded)
}

// formByte decodes the first byte of a text. An invalid escape stands for itself.
func formByte(raw []byte) (c byte, width int) {
	switch raw[0] {
	case '+':
		return ' ', 1
	case '%':
		if c, ok := unescape(raw); ok {
			return c, 3
		}
		return '%', 1
	default:
		return raw[0], 1
	}
}

func unescape(raw []byte) (c byte, ok bool) {
	if len(raw) < 3 {
		return 0, false
	}
	high, low := httpsyntax.Unhex(raw[1]), httpsyntax.Unhex(raw[2])
	return byte(high<<4 | low), high >= 0 && low >= 0
}
