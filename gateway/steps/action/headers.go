package action

import (
	"maps"
	"slices"
	"strings"

	"grapevine/gateway/exchange"
	"grapevine/gateway/spec"
)

// Headers changes the fields of a request or a response. A nil Headers changes nothing.
type Headers struct {
	// Authority is the Host that the backend gets, or nil to keep the client's. Apply does not use it: the
	// caller sets Request.Authority.
	Authority []byte

	remove   []string
	set, add exchange.Fields
}

// NewHeaders returns nil if there are no changes.
func NewHeaders(s *spec.HeaderChanges) *Headers {
	if s == nil {
		return nil
	}
	h := new(Headers)
	for _, name := range s.Remove {
		h.remove = append(h.remove, string(name))
	}
	h.set, h.add = fieldsOf(s.Set), fieldsOf(s.Append)
	h.set.DelFunc(func(name []byte) bool { return exchange.EqualName(name, "Host") })
	for name, value := range s.Set {
		if strings.EqualFold(string(name), "Host") {
			h.Authority = shared(string(value))
		}
	}
	return h
}

// fieldsOf returns the fields sorted by name.
func fieldsOf(values map[spec.HeaderName]spec.HeaderValue) (fields exchange.Fields) {
	for _, name := range slices.Sorted(maps.Keys(values)) {
		fields = append(fields, exchange.Field{Name: shared(string(name)), Value: shared(string(values[name]))})
	}
	return fields
}

// shared returns bytes for use by many requests. Their capacity equals their length, so that append copies them.
func shared(s string) []byte { return slices.Clip([]byte(s)) }

// Apply removes, then sets, then appends fields. Removing and setting affects all names that a backend may treat
// as equal: names are compared without case, and with "_" equal to "-" (CGI, RFC 3875 §4.1.18). The fields share
// the memory of h, so their bytes must not be modified.
func (h *Headers) Apply(fields *exchange.Fields) {
	if h == nil {
		return
	}
	if len(h.remove) > 0 {
		fields.DelFunc(h.removes)
	}
	for i := range h.set {
		set(fields, h.set[i])
	}
	*fields = append(*fields, h.add...)
}

// applyToRequest is like Apply, and also sets the Authority.
func (h *Headers) applyToRequest(r *exchange.Request) {
	h.Apply(&r.Fields)
	if h != nil && h.Authority != nil {
		r.Authority = h.Authority
	}
}

// withoutCaching returns h without the fields that allow caches to store a response. A route sets these fields for
// its content. Caches should not store the gateway's own errors, such as a 503 or the 404 for a missing file,
// because the next request may succeed.
func (h *Headers) withoutCaching() *Headers {
	return &Headers{remove: h.remove, set: slices.DeleteFunc(slices.Clone(h.set), letsCache), add: slices.DeleteFunc(slices.Clone(h.add), letsCache)}
}

// without returns h without the values of some headers.
func (h *Headers) without(names []spec.HeaderName) *Headers {
	if len(names) == 0 {
		return h
	}
	isListed := func(f exchange.Field) bool { return slices.Contains(names, spec.HeaderName(f.Name)) }
	return &Headers{remove: h.remove, set: slices.DeleteFunc(slices.Clone(h.set), isListed), add: slices.DeleteFunc(slices.Clone(h.add), isListed)}
}

func letsCache(f exchange.Field) bool {
	name, value := strings.ToLower(string(f.Name)), strings.ToLower(string(f.Value))
	// Some caches have their own variant of Cache-Control, such as CDN-Cache-Control (RFC 9213).
	return name == "expires" || name == "surrogate-control" ||
		strings.HasSuffix(name, "cache-control") && !strings.Contains(value, "no-store") && !strings.Contains(value, "no-cache")
}

func (h *Headers) removes(name []byte) bool {
	for _, r := range h.remove {
		if sameField(name, r) {
			return true
		}
	}
	return false
}

// set replaces all fields with the same name by field, at the position of the first, or appends it.
func set(fields *exchange.Fields, field exchange.Field) {
	kept, placed := (*fields)[:0], false
	for _, f := range *fields {
		switch {
		case !sameField(f.Name, field.Name):
			kept = append(kept, f)
		case !placed:
			kept, placed = append(kept, field), true
		}
	}
	if !placed {
		kept = append(kept, field)
	}
	*fields = kept
}

// sameField compares names as CGI does: without case, and with "_" equal to "-".
func sameField[T string | []byte](name []byte, to T) bool {
	if len(name) != len(to) {
		return false
	}
	for i := range name {
		if foldName(name[i]) != foldName(to[i]) {
			return false
		}
	}
	return true
}

func foldName(c byte) byte {
	switch {
	case 'A' <= c && c <= 'Z':
		return c + ('a' - 'A')
	case c == '_':
		return '-'
	}
	return c
}
