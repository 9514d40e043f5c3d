package proxydefaults

import (
	"net/textproto"
	"slices"
	"strings"

	"grapevine/gateway/spec"
)

// HeaderChange is one change of a header. An empty Value removes the header.
type HeaderChange struct {
	Name, Value string
	Append      bool
	FromRequest bool // Value is a spec.RequestText, which replaces the header
	OnlySuccess bool // only for successful responses and redirects, as with add_header of nginx
}

// AddTo merges c into h, so that it takes effect after the earlier changes. exact is false if a value that is only for
// successes also reaches errors, because the header has another change for all responses.
func (c HeaderChange) AddTo(h *spec.HeaderChanges) (exact bool) {
	name := spec.HeaderName(textproto.CanonicalMIMEHeaderKey(c.Name))
	value := spec.HeaderValue(c.Value)
	isName := func(other spec.HeaderName) bool { return other == name }
	hadValue := h.Set[name] != "" || h.Append[name] != "" || h.FromRequest[name] != ""
	wasOnlySuccess := slices.Contains(h.OnlySuccess, name)
	wasRemoved := slices.Contains(h.Remove, name)
	switch {
	case c.Append:
		put(&h.Append, name, spec.HeaderValue(strings.TrimPrefix(string(h.Append[name]+", "+value), ", ")))
	case c.OnlySuccess && wasRemoved && !hadValue && !c.FromRequest && value != "": // errors must still lose the header
		put(&h.Append, name, value)
	default:
		drop(&h.Set, name)
		drop(&h.Append, name)
		drop(&h.FromRequest, name)
		h.Remove = slices.DeleteFunc(h.Remove, isName)
		switch {
		case value == "":
			h.Remove = append(h.Remove, name)
		case c.FromRequest:
			put(&h.FromRequest, name, spec.RequestText(value))
		default:
			put(&h.Set, name, value)
		}
	}
	wasForAll := (hadValue && !wasOnlySuccess) || (wasRemoved && c.FromRequest)
	h.OnlySuccess = slices.DeleteFunc(h.OnlySuccess, isName)
	if c.OnlySuccess && value != "" && !wasForAll {
		h.OnlySuccess = append(h.OnlySuccess, name)
		return true
	}
	if len(h.OnlySuccess) == 0 {
		h.OnlySuccess = nil
	}
	return !c.OnlySuccess && !(c.Append && wasOnlySuccess)
}

func put[V any](m *map[spec.HeaderName]V, name spec.HeaderName, value V) {
	if *m == nil {
		*m = map[spec.HeaderName]V{}
	}
	(*m)[name] = value
}

func drop[V any](m *map[spec.HeaderName]V, name spec.HeaderName) {
	delete(*m, name)
	if len(*m) == 0 {
		*m = nil
	}
}

// IsIdentity reports whether the gateway removes a header from the requests of clients, so that they can't forge it.
func IsIdentity(header string) bool {
	is := func(name string) bool { return strings.EqualFold(name, strings.ReplaceAll(header, "_", "-")) }
	return slices.ContainsFunc(new(spec.Identity).Reserved(), is)
}

// IdentityRemoved is the format of the notice about a setting that reads such a header.
const IdentityRemoved = "the gateway removes the client's %s, because backends would trust a forged one; see gateway/config/identity"
