package spec

import (
	"bytes"
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"grapevine/internal/base/escape"
	"grapevine/internal/base/xslices"
)

// AsStrict reports whether value rejects at least the requests that other rejects. Both are values of the same kind of
// key, such as *Route. The result is false if that can't be shown.
func AsStrict(value, other any) bool {
	c := compareAccess(other, value)
	route, isRoute := other.(*Route)
	return !c.weaker && !(c.moved && isRoute && route.RestrictsAccess())
}

// SameRequests reports whether two routes select the same requests, with the same precedence.
func SameRequests(a, b *Route) bool {
	return !compareAccess(a, b).moved && slices.Equal(a.Clients, b.Clients)
}

// Unenforced returns a notice for each restriction that the value before has, and the value after lacks. after is nil
// if the key has no value any more. The notices have no Key.
func Unenforced(before, after any) Faults {
	if after == nil {
		after = reflect.New(reflect.TypeOf(before).Elem()).Interface()
		if r, ok := before.(*Route); ok {
			after = &Route{Listeners: r.Listeners} // a deleted route doesn't move to the default listeners
		}
		return compareAccess(before, after).notices
	}
	c := compareAccess(before, after)
	if r, ok := before.(*Route); ok && r.RestrictsAccess() && c.leaves != nil {
		c.lose(strings.Join(c.leaves, ", "), "", "changed: the route's restrictions don't apply to requests that now go to another route")
	}
	return c.notices
}

// comparison is what a value admits in addition to an earlier one.
type comparison struct {
	weaker  bool     // it may admit more
	moved   bool     // it selects other requests
	leaves  []string // fields that may no longer select some requests
	notices Faults
}

func compareAccess(before, after any) (c comparison) {
	c.fields(reflect.ValueOf(before), reflect.ValueOf(after), "")
	if r, ok := before.(*Route); ok && r.RejectsAll() && !after.(*Route).RejectsAll() {
		c.lose("respond.status", fmt.Sprint(r.Respond.Status), notEnforced)
	}
	return c
}

const notEnforced = "is no longer enforced"

func (c *comparison) lose(path, value, problem string) {
	c.weaker = true
	c.notices = append(c.notices, Fault{Field: path, Value: value, Problem: problem})
}

// fields compares two pointers to structs, or two maps of them. A missing struct counts as an empty one.
func (c *comparison) fields(before, after reflect.Value, path string) {
	if before.Kind() == reflect.Map {
		names := map[string]reflect.Value{}
		for _, name := range append(before.MapKeys(), after.MapKeys()...) {
			names[name.String()] = name
		}
		for name, key := range xslices.ByKey(names) {
			none := reflect.Zero(before.Type().Elem())
			c.fields(cmp.Or(before.MapIndex(key), none), cmp.Or(after.MapIndex(key), none), join(path, name))
		}
		return
	}
	before, after = structOf(before), structOf(after)
	for _, f := range plans[before.Type()].fields {
		if was, is := before.FieldByIndex(f.index), after.FieldByIndex(f.index); f.access.kind != accessNone && !sameValue(was, is) {
			c.field(f, was, is, join(path, f.name))
		}
	}
}

func structOf(pointer reflect.Value) reflect.Value {
	if pointer.IsNil() {
		return reflect.Zero(pointer.Type().Elem())
	}
	return pointer.Elem()
}

// field compares two different values of a field.
func (c *comparison) field(f *field, before, after reflect.Value, path string) {
	if f.credential != "" || after.IsZero() && containsCredentials(before) {
		defer c.hideValues(len(c.notices))
	}
	switch f.access.kind {
	case accessSelect:
		c.moved, c.leaves = true, append(c.leaves, path)
	case accessNarrow:
		c.moved, c.weaker = true, c.weaker || selectsMore(before, after)
		if selectsMore(after, before) {
			c.leaves = append(c.leaves, path)
		}
	case accessFields:
		c.fields(before, after, path)
	case accessRequire, accessDeny:
		c.requirement(f, before, after, path)
	case accessAllow:
		if names, is := before.Interface().([]ListenerName); is {
			c.listeners(names, after.Interface().([]ListenerName), path)
			return
		}
		c.allowList(before, after, path)
	case accessGrant:
		c.grant(f, before, after, path)
	case accessInherit: // no notice, because the effect depends on the other routes
		c.weaker = c.weaker || isSet(before)
	case accessRank:
		was, is := cmp.Or(before.String(), f.missing), cmp.Or(after.String(), f.missing)
		if slices.Index(f.access.ranks, is) < slices.Index(f.access.ranks, was) {
			c.lose(path, was, notEnforced)
		}
	default:
		if f.typ == reflect.TypeFor[ListenerURL]() { // another address may be more public, but it is no restriction
			c.weaker = true
		} else if c.weaker = true; after.IsZero() || before.Kind() == reflect.String && !before.IsZero() && f.credential == "" {
			c.lose(path, describe(before), notEnforced)
		}
	}
}

// containsCredentials reports whether a value is a pointer to a struct in which a field with the tag credential is set.
func containsCredentials(v reflect.Value) bool {
	return v.Kind() == reflect.Pointer && slices.ContainsFunc(credentialFields[v.Type().Elem()], func(c credential) bool {
		return fieldAt(v.Interface(), c.path).IsValid()
	})
}

// hideValues removes the values from the notices, beginning with the one at index first.
func (c *comparison) hideValues(first int) {
	for i := first; i < len(c.notices); i++ {
		c.notices[i].Value = ""
	}
}

// selectsMore compares lists of conditions that must all hold, or lists of alternatives.
func selectsMore(before, after reflect.Value) bool {
	if before.Type().Elem().Kind() == reflect.Struct {
		return len(uncovered(before, after)) > 0
	}
	return before.Len() > 0 && (after.Len() == 0 || len(uncovered(after, before)) > 0)
}

func (c *comparison) requirement(f *field, before, after reflect.Value, path string) {
	switch {
	case isBool(f.typ):
		if f.truth(after) < f.truth(before) {
			c.lose(path, "", notEnforced)
		}
	case !isSet(before):
		c.weaker = c.weaker || f.name == "audience" && f.isWildcard(after) // an absent tenant admits all already
	case f.isWildcard(before): // it admitted all, so no new value is weaker
	case f.typ == reflect.TypeFor[[]Step]():
		c.steps(before.Interface().([]Step), after.Interface().([]Step), path)
	case before.Kind() == reflect.Slice || before.Kind() == reflect.Map:
		if lost := uncovered(before, after); len(lost) > 0 {
			c.lose(path, enumerate(lost), notEnforced)
		}
	case isSet(after) && before.Kind() == reflect.Pointer:
		c.fields(before, after, path)
	default:
		c.lose(path, describe(before), notEnforced)
	}
}

// isWildcard reports whether v is the value of a provider's audience, or of a consumer's tenant, that requires less than all others.
func (f *field) isWildcard(v reflect.Value) bool {
	return f.name == "audience" && v.String() == AnyAudience || f.name == "tenant" && v.String() == AllTenants
}

func (c *comparison) allowList(before, after reflect.Value, path string) {
	switch added := uncovered(after, before); {
	case before.Len() == 0:
	case after.Len() == 0:
		c.lose(path, enumerate(uncovered(before, after)), notEnforced)
	case len(added) > 0:
		c.lose(path, enumerate(added), "was rejected, and is now allowed")
	}
}

// listeners compares the listeners of a route. Unlike other lists of what is allowed, an absent one doesn't allow all.
func (c *comparison) listeners(before, after []ListenerName, path string) {
	was, is := reflect.ValueOf((&Route{Listeners: before}).ServedOn()), reflect.ValueOf((&Route{Listeners: after}).ServedOn())
	added := uncovered(is, was)
	c.moved, c.weaker = true, c.weaker || len(added) > 0
	if len(before) > 0 && len(added) > 0 {
		c.lose(path, enumerate(added), "did not have the route, and now serves it")
	}
}

// grant adds a notice only for a switch. Other grants, such as a new API key, remove no restriction.
func (c *comparison) grant(f *field, before, after reflect.Value, path string) {
	switch {
	case isBool(f.typ):
		if f.truth(after) > f.truth(before) {
			c.lose(path, "", "was off, and now admits more")
		}
	case before.Kind() == reflect.Slice || before.Kind() == reflect.Map:
		c.weaker = c.weaker || len(uncovered(after, before)) > 0
	default:
		c.weaker = c.weaker || isSet(after)
	}
}

func isBool(t reflect.Type) bool { return t.Kind() == reflect.Bool || t == reflect.TypeFor[*bool]() }

// truth returns 1 for true and -1 for false. It returns 0 if the field is absent and another key decides.
func (f *field) truth(v reflect.Value) int {
	switch {
	case isSet(v) || v.Kind() == reflect.Pointer && v.IsNil() && f.missing == "true":
		return 1
	case v.Kind() == reflect.Pointer && v.IsNil():
		return 0
	default:
		return -1
	}
}

func sameValue(a, b reflect.Value) bool {
	return a.IsZero() == b.IsZero() && (a.IsZero() || bytes.Equal(Encode(a.Interface()), Encode(b.Interface())))
}

// uncovered returns the elements of a list or map that the other one lacks, as text. A range of addresses counts as
// present if the other list has a range that contains it.
func uncovered(elements, other reflect.Value) []string {
	present := map[string]bool{}
	isRanges := elements.Type().Elem() == reflect.TypeFor[CIDR]()
	lengths := map[int]bool{} // of the other list's ranges
	for _, text := range elementsOf(other) {
		present[text] = true
		if isRanges {
			lengths[CIDR(text).Prefix().Bits()] = true
		}
	}
	return slices.DeleteFunc(elementsOf(elements), func(text string) bool {
		if present[text] || !isRanges {
			return present[text]
		}
		inner := CIDR(text).Prefix()
		for bits := range lengths {
			if outer, _ := inner.Addr().Prefix(bits); bits < inner.Bits() && present[outer.String()] {
				return true
			}
		}
		return false
	})
}

func elementsOf(v reflect.Value) (texts []string) {
	for name, element := range v.Seq2() {
		text := describe(element)
		if v.Kind() == reflect.Map {
			text = name.String() + "=" + text
		}
		texts = append(texts, text)
	}
	if v.Kind() == reflect.Map {
		slices.Sort(texts)
	}
	return texts
}

func describe(v reflect.Value) string {
	if v.Kind() == reflect.String {
		return v.String()
	}
	encoded := string(Encode(v.Interface()))
	if text, err := strconv.Unquote(encoded); err == nil { // such as a time; a Fault adds its own quotes
		return text
	}
	return encoded
}

func enumerate(texts []string) string {
	return strings.Join(escape.Abridge(texts, maxShown), ", ")
}
