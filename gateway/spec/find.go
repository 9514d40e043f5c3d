package spec

import (
	"strconv"
	"strings"

	"grapevine/gateway/spec/syntax"
)

// findIn returns the value at a path such as resilience.timeout or backends[1]. If it doesn't exist, find returns
// the last existing value on the path. The input may use other spellings of the names.
func findIn(t *syntax.Tree, path string) *syntax.Tree {
	if i, rest, ok := index(path); ok {
		if item := itemOf(t, i); item != nil {
			return findIn(item, rest)
		}
	}
	first, _, _ := strings.Cut(path, ".")
	first, _, _ = strings.Cut(first, "[")
	for _, e := range t.Entries {
		if rest, ok := after(path, e.Name); ok {
			return findIn(e.Value, rest)
		}
		if rest, ok := after(path, first); ok && isSpellingOf(e.Name, first) {
			return findIn(e.Value, rest)
		}
	}
	return t
}

// index parses the number at the beginning of a path such as [1].name, and returns the rest.
func index(path string) (i int, rest string, ok bool) {
	digits, opened := strings.CutPrefix(path, "[")
	digits, rest, closed := strings.Cut(digits, "]")
	if !opened || !closed {
		return 0, "", false
	}
	i, err := strconv.Atoi(digits)
	return i, strings.TrimPrefix(rest, "."), err == nil
}

// itemOf returns an item of a list or a series, or nil. It takes constant time, because every item of a long list
// may have a fault.
func itemOf(t *syntax.Tree, i int) *syntax.Tree {
	items := t.Items
	if t.Kind == syntax.Series {
		items = flatten(items)
	}
	if i < 0 || i >= len(items) {
		return nil
	}
	return items[i]
}

// isSpellingOf reports whether a name in the input refers to a field.
func isSpellingOf(name, field string) bool {
	unit, ok := strings.CutPrefix(fold(name), fold(field))
	return ok && (unit == "" || strings.EqualFold(unit, millis) || strings.EqualFold(unit, seconds))
}

// after returns the rest of a path after a step. ok is false if the path doesn't begin with the step.
func after(path, step string) (rest string, ok bool) {
	rest, ok = strings.CutPrefix(path, step)
	switch {
	case !ok || step == "":
		return "", false
	case rest == "" || rest[0] == '[':
		return rest, true
	default:
		return strings.CutPrefix(rest, ".")
	}
}
