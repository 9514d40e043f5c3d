package spec

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
)

// The tag access says how a field affects which requests are admitted. Every field of a value has it, and so have the
// fields below one that is tagged require or fields. docs/design/security.md#access-rules lists what is derived from
// it.
type accessKind string

const (
	accessNone    accessKind = "none"    // no effect
	accessSelect  accessKind = "select"  // selects the requests to which the other fields apply
	accessNarrow  accessKind = "narrow"  // a list of conditions for selecting requests; absent: all are selected
	accessRequire accessKind = "require" // adds a check; a list or map adds one with each element
	accessAllow   accessKind = "allow"   // lists what is admitted; absent: everything
	accessDeny    accessKind = "deny"    // lists what is rejected
	accessGrant   accessKind = "grant"   // admits more if it is set; a list does so with each element
	accessRank    accessKind = "rank"    // rank:a|b lists the values, the least strict first
	accessExact   accessKind = "exact"   // any other value may admit more
	accessInherit accessKind = "inherit" // adds the checks of other routes, but restricts nothing itself
	accessFields  accessKind = "fields"  // the fields below it decide
)

// accessTag is the parsed tag access. Its kind is "" if the field has no such tag.
type accessTag struct {
	kind    accessKind
	ranks   []string
	orEmpty bool // allow,orEmpty: an empty list is documented to admit everything
}

func parseAccess(tag string) (a accessTag) {
	kind, ranks, ranked := strings.Cut(tag, ":")
	if ranked {
		a.ranks = strings.Split(ranks, "|")
	}
	kind, a.orEmpty = strings.CutSuffix(kind, ",orEmpty")
	a.kind = accessKind(kind)
	known := []accessKind{"", accessNone, accessSelect, accessNarrow, accessRequire, accessAllow, accessDeny, accessGrant, accessRank, accessExact, accessInherit, accessFields}
	if !slices.Contains(known, a.kind) || ranked != (a.kind == accessRank) {
		panic(fmt.Sprintf("spec: tag access:%q is unknown", tag))
	}
	return a
}

// restricts reports whether a field that is set rejects some clients.
func (a accessTag) restricts() bool {
	return a.kind == accessRequire || a.kind == accessAllow || a.kind == accessDeny
}

// decides reports whether the field affects how a selected request is checked.
func (a accessTag) decides() bool {
	return a.kind != accessNone && a.kind != accessSelect && a.kind != accessNarrow
}

// isSet reports whether a field has a value other than false, an empty list or nothing.
func isSet(v reflect.Value) bool {
	switch v.Kind() {
	case reflect.Slice, reflect.Map:
		return v.Len() > 0
	case reflect.Pointer:
		return !v.IsNil() && (v.Elem().Kind() == reflect.Struct || isSet(v.Elem()))
	default:
		return !v.IsZero()
	}
}

// anyRestriction reports whether the struct v has a restricting field that is set, and for which counts returns true.
func anyRestriction(v reflect.Value, counts func(*field, reflect.Value) bool) bool {
	for _, f := range plans[v.Type()].fields {
		if !f.access.restricts() && f.access.kind != accessFields {
			continue
		}
		switch field := v.FieldByIndex(f.index); {
		case !isSet(field):
		case f.access.kind == accessFields && anyRestriction(field.Elem(), counts), f.access.restricts() && counts(f, field):
			return true
		}
	}
	return false
}

// RestrictsAccess reports whether the route's own fields reject some of the clients that ask for its paths.
func (r *Route) RestrictsAccess() bool {
	return r.RejectsAll() || anyRestriction(reflect.ValueOf(r).Elem(), func(*field, reflect.Value) bool { return true })
}

// RejectsAll reports whether the route closes certain paths with a fixed response of status 401 or 403. Without a
// literal segment in its path, it is only the default response for paths that nothing serves.
func (r *Route) RejectsAll() bool {
	refuses := r.Respond != nil && (r.Respond.Status == 401 || r.Respond.Status == 403)
	return refuses && r.NamesPaths()
}

// NamesPaths reports whether the route is for certain paths: it has a literal segment or a regular expression.
func (r *Route) NamesPaths() bool { return r.PathRegex != "" || r.Path.Template().Literals() > 0 }

// AdmitsStrangers reports whether the route's own fields admit a client without credentials from an arbitrary address.
// A deny list doesn't change that.
func (r *Route) AdmitsStrangers() bool {
	return !anyRestriction(reflect.ValueOf(r).Elem(), func(f *field, v reflect.Value) bool {
		if _, is := v.Interface().([]ListenerName); is {
			return !r.OnDefaultListener()
		}
		list, _ := v.Interface().([]CIDR)
		return f.access.kind != accessDeny && !slices.ContainsFunc(list, func(c CIDR) bool { return c.Prefix().Bits() == 0 })
	})
}

// WithRestrictionsOf returns a copy of the route that also has the fields with which guard checks requests. They
// replace the route's own values of the same fields.
func (r *Route) WithRestrictionsOf(guard *Route) *Route {
	merged := *r
	copyRestrictions(reflect.ValueOf(&merged).Elem(), reflect.ValueOf(guard).Elem())
	return &merged
}

func copyRestrictions(to, from reflect.Value) {
	for _, f := range plans[to.Type()].fields {
		own, other := to.FieldByIndex(f.index), from.FieldByIndex(f.index)
		switch {
		case !f.access.decides() || f.access.kind == accessGrant || other.IsZero():
		case f.access.kind == accessInherit:
		case f.access.restricts() && !isSet(other): // such as requireTenant: false, which is an exemption
		case f.access.kind == accessFields:
			below := reflect.New(f.typ.Elem())
			if !own.IsNil() {
				below.Elem().Set(own.Elem())
			}
			copyRestrictions(below.Elem(), other.Elem())
			own.Set(below)
		default:
			own.Set(other)
		}
	}
}

// ConcernsAccess reports whether the fault is in a field that affects which requests are admitted, or below one.
func (f Fault) ConcernsAccess() bool {
	_, shape, _ := lookUp(f.Key)
	p := plans[reflect.TypeOf(shape)]
	if p == nil {
		return false
	}
	name := f.Field
	if end := strings.IndexAny(name, ".["); end >= 0 {
		name = name[:end]
	}
	s, known := p.byName[fold(name)]
	return known && s.access.decides()
}
