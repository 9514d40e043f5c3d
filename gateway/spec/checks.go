package spec

import (
	"fmt"
	"slices"
	"strings"

	"grapevine/gateway/spec/syntax"
	"grapevine/internal/base/xslices"
)

// checks is the argument of check methods. Its fields are paths relative to the checked struct.
type checks struct {
	d    *decoder
	n    *syntax.Tree
	path string
}

// fault reports a problem with a field. If the field is missing, it reports the position of the enclosing value.
func (c *checks) fault(field, problem string, args ...any) {
	c.d.fault(findIn(c.n, field), join(c.path, field), problem, args...)
}

// faultSince1 is like fault, for a rule that the first release did not have. A stored
// value that breaks the rule gets only a notice, and keeps working.
func (c *checks) faultSince1(field, problem string, args ...any) {
	if c.d.stored {
		c.notice(field, problem, args...)
		return
	}
	c.fault(field, problem, args...)
}

// notice reports something that is accepted, but may be unexpected.
func (c *checks) notice(field, problem string, args ...any) {
	n := findIn(c.n, field)
	c.d.notices = append(c.d.notices, c.d.note(n.At, join(c.path, field), n.Written(), fmt.Sprintf(problem, args...)))
}

// given reports whether a field is present and not null.
func (c *checks) given(field string) bool {
	n := findIn(c.n, field)
	return n != c.n && n.Kind != syntax.Null
}

// failed reports whether a field already has a fault, or was probably meant by an unknown name. Then no further
// faults should be reported for it.
func (c *checks) failed(field string) bool {
	path := join(c.path, field)
	for _, f := range c.d.faults[c.d.begun.faults:] {
		if _, below := after(f.Field, path); below {
			return true
		}
	}
	return slices.Contains(c.d.meant[c.d.begun.meant:], path)
}

// exclusive reports a fault if more than one of the fields is given. It returns how many are.
func (c *checks) exclusive(fields ...choice) (given int) {
	first := ""
	for _, f := range fields {
		if !f.given && !c.failed(f.name) {
			continue
		}
		if given++; given == 1 {
			first = f.name
			continue
		}
		names := xslices.Map(fields, func(f choice) string { return f.name })
		c.fault(f.name, "can't be combined with %s: give one of %s", first, strings.Join(names, ", "))
	}
	return given
}

// choice is one of several mutually exclusive fields.
type choice struct {
	name  string
	given bool
}

func unique[T ~string](c *checks, field string, items []T) {
	seen := map[T]int{}
	for i, item := range items {
		if first, ok := seen[item]; ok && item != "" {
			c.fault(fmt.Sprintf("%s[%d]", field, i), "is the same as %s[%d]", field, first)
			continue
		}
		seen[item] = i
	}
}

// atMost is like unique, and also limits the length of the list.
func atMost[T ~string](c *checks, field string, items []T, limit int) {
	c.limit(field, len(items), limit, "entries")
	unique(c, field, items)
}

// firstFault is like fault, but adds nothing to a field that has failed already.
func (c *checks) firstFault(field, problem string, args ...any) {
	if !c.failed(field) {
		c.fault(field, problem, args...)
	}
}

// limit reports a field that has more than most things.
func (c *checks) limit(field string, count, most int, things string) {
	if count > most {
		c.fault(field, "has %d %s, at most %d are allowed", count, things, most)
	}
}
