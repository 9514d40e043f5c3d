package spec

import (
	"reflect"

	"grapevine/gateway/spec/syntax"
)

// Some structs without a field enabled can be written as on or off. The word is replaced before the value is decoded, so
// what is stored keeps its meaning in all releases.

// switchable describes such a struct.
type switchable struct {
	example string // one of its fields
	// on returns the fields that the word on stands for.
	on func(at syntax.Position) []syntax.Entry
}

var switchables = map[reflect.Type]*switchable{
	reflect.TypeFor[CircuitBreaker](): {"failureThreshold", breakerOn},
	reflect.TypeFor[DefaultRetry]():   {"attempts", retryOn},
}

func breakerOn(at syntax.Position) []syntax.Entry {
	return []syntax.Entry{{Name: "failureThreshold", At: at, Value: &syntax.Tree{Kind: syntax.Number, At: at, Text: "0.5"}}}
}

// retryOn leaves out 504 and 429, because a retry would add to the wait or the load that has caused them.
func retryOn(at syntax.Position) []syntax.Entry {
	reasons := &syntax.Tree{Kind: syntax.List, At: at}
	for _, reason := range []string{"connect", "reset", "500", "502", "503"} {
		reasons.Items = append(reasons.Items, &syntax.Tree{Kind: syntax.Plain, At: at, Text: reason})
	}
	return []syntax.Entry{
		{Name: "attempts", At: at, Value: &syntax.Tree{Kind: syntax.Number, At: at, Text: "2"}},
		{Name: "on", At: at, Value: reasons},
	}
}

// readSwitch returns ok false unless n is a word such as on or off.
func readSwitch(n *syntax.Tree) (on, ok bool) {
	switch {
	case !n.IsScalar():
		return false, false
	case n.Kind == syntax.Series:
		return parseSwitch(n.Items[0].Text)
	}
	return parseSwitch(n.Text)
}

func isOn(n *syntax.Tree) bool {
	on, _ := readSwitch(n)
	return on
}

func isOff(n *syntax.Tree) bool {
	on, ok := readSwitch(n)
	return ok && !on
}

func (s *switchable) expand(at syntax.Position) *syntax.Tree {
	return &syntax.Tree{Kind: syntax.Dict, At: at, Entries: s.on(at)}
}

// switched decodes a scalar into a pointer to a switchable struct. The pointer stays nil for off.
func (d *decoder) switched(n *syntax.Tree, v reflect.Value, path string, f *field) {
	s := switchables[v.Type().Elem()]
	switch {
	case isOn(n):
		d.value(s.expand(n.At), v, path, f)
	case !isOff(n):
		d.fault(n, path, "must be on or off, or have fields such as %s%s", s.example, spaceHint(n))
	}
}
