package spec

import (
	"fmt"
	"reflect"
	"slices"

	"grapevine/gateway/internal/syntax"
	"grapevine/internal/base/xslices"
)

// A restriction without content is usually an accident: its lines are commented out, or a variable is not set. It
// would admit everyone, so a write of it is rejected. Feature level 1 accepted it, so files and stored values that
// have one keep their meaning, with a notice.

// emptyRestriction reports a restricting field that is written without content. v is its decoded value, and path is
// that of its struct.
func (d *decoder) emptyRestriction(n *syntax.Tree, v reflect.Value, path string, f *field) {
	if !f.access.restricts() || f.access.orEmpty || isSet(v) {
		return
	}
	path = join(path, f.name)
	switch {
	case n.Kind == syntax.Null && d.base != nil && !n.Omitted: // in a merge patch, null removes the field
	case len(d.faults) > 0 && d.faults[len(d.faults)-1].Field == path:
	case f.name == "listeners": // see checkListeners
	case f.access.kind == accessAllow:
		if f.name != "ipAllowList" || v.IsNil() { // checkAddressLists rejects [] in files and stored values too
			d.rejectEmpty(n, path, "is empty, which allows all: list what is allowed, or remove the field")
		}
	case n.Omitted && f.access.kind == accessRequire && v.Kind() != reflect.Slice && v.Kind() != reflect.Map:
		d.rejectEmpty(n, path, "has no value, so nothing is required: give it one, or remove the field")
	}
}

func (d *decoder) rejectEmpty(n *syntax.Tree, path, problem string) {
	f := d.note(n.At, path, "", problem)
	if d.stored || d.inFile {
		d.notices, d.unwritable = append(d.notices, f), append(d.unwritable, f)
		return
	}
	d.faults = append(d.faults, f)
}

// checkEmpty reports a claim whose value is written, but empty.
func (cl *Claim) checkEmpty(c *checks) {
	if i := slices.Index(cl.AllowedValues, ""); i >= 0 && !c.failed("allowedValues") {
		field := fmt.Sprintf("allowedValues[%d]", i)
		c.rejectEmpty(field, "is empty: give a value, or remove it from the list")
	}
	if cl.Value != "" || len(cl.AllowedValues) > 0 || c.failed("value") || c.failed("allowedValues") {
		return
	}
	value, allowed := findIn(c.n, "value"), findIn(c.n, "allowedValues")
	if value.Kind == syntax.Null && allowed.Kind == syntax.Null && !value.Omitted && !allowed.Omitted {
		return // some programs write null for every field that they don't set
	}
	const problem = "is empty: give the required value, or remove the field to accept any"
	switch {
	case value != c.n:
		c.rejectEmpty("value", problem)
	case allowed != c.n:
		c.rejectEmpty("allowedValues", problem)
	}
}

// emptyHash is the SHA-256 of no bytes, which a script computes if its variable is not set.
const emptyHash TokenHash = "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"

func checkEmptyHash(c *checks, field string, hash TokenHash) {
	if hash == emptyHash {
		c.rejectEmpty(field, "is the hash of an empty text, which is never accepted: compute it from the real key or token")
	}
}

// Unwritable returns the notices about the value of a key that are faults if the value is written to the store. The
// canonical form of the value doesn't show them.
func (f *File) Unwritable(key string) Faults {
	return inOrder(xslices.Without(f.unwritable, func(u found) bool { return u.Key != key }))
}

func (c *checks) rejectEmpty(field, problem string) {
	c.d.rejectEmpty(findIn(c.n, field), join(c.path, field), problem)
}
