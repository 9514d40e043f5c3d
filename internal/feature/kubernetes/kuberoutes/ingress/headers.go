package ingress

import (
	"cmp"
	"fmt"
	"net/textproto"
	"slices"
	"strings"

	"grapevine/gateway/spec"
	"grapevine/internal/nginxconf"
)

// headerChange sets a header. An empty value removes it, unless it is appended.
type headerChange struct {
	from, name, value string // from is the annotation
	appends           bool
}

func (c headerChange) header() spec.HeaderName {
	return spec.HeaderName(textproto.CanonicalMIMEHeaderKey(c.name))
}

func (c headerChange) isOfConnection() bool { return nginxconf.IsOfConnection(c.name) }

// valueOf returns the value of a header for the requests of a path.
func (b *builder) valueOf(c headerChange) (spec.RequestText, error) {
	var more map[string]string
	if b.path.item.settings.route.Credentials != nil { // otherwise nginx takes a name that nobody has checked
		more = map[string]string{"remote_user": "{caller}"}
	}
	text, missing := nginxconf.RequestText(b.expand(c.value), more)
	switch {
	case refersToSecret(string(text)):
		return "", fmt.Errorf("%s: the header %.100s %w", c.from, c.name, errSecret)
	case missing != "":
		return "", fmt.Errorf("%s: the header %.100s has the variable %.100s, which is not supported", c.from, c.name, missing)
	}
	return text, nil
}

// overwritten has the headers that applications behind ingress-nginx may trust, and that the gateway would pass on.
var overwritten = []headerChange{{name: "X-Forwarded-Scheme", value: "$scheme"}, {name: "X-Scheme", value: "$scheme"}, {name: "Proxy"}}

// changeHeaders adds the changes of the host's snippet, and then those of the path's.
func (b *builder) changeHeaders(s *settings, forwards bool) (err error) {
	server, own := cmp.Or(b.snippet, new(snippet)), cmp.Or(s.snippet, new(snippet))
	hidden, added := own.hidden, own.added
	if hidden == nil {
		hidden = server.hidden
	}
	if added == nil {
		added = server.added
	}
	hidden = slices.DeleteFunc(slices.Clone(hidden), func(c headerChange) bool {
		return slices.Contains(slices.Concat(server.passed, own.passed), c.header())
	})
	var t spec.Transforms
	if t.Request, err = b.headerChanges(slices.Concat(overwritten, server.request, own.request)); err != nil {
		return err
	}
	if t.Response, err = b.headerChanges(slices.Concat(hidden, server.response, own.response, added)); err != nil {
		return err
	}
	if !forwards {
		t.Request = nil
	}
	if t != (spec.Transforms{}) {
		b.route.Changes = &t
	}
	return nil
}

// headerChanges returns the result of all changes, or nil.
func (b *builder) headerChanges(all []headerChange) (*spec.HeaderChanges, error) {
	all = slices.DeleteFunc(all, headerChange.isOfConnection)
	if len(all) == 0 {
		return nil, nil
	}
	h := &spec.HeaderChanges{Set: map[spec.HeaderName]spec.HeaderValue{}, Append: map[spec.HeaderName]spec.HeaderValue{}, FromRequest: map[spec.HeaderName]spec.RequestText{}}
	for _, c := range all {
		text, err := b.valueOf(c)
		if err != nil {
			return nil, err
		}
		name, value := c.header(), spec.HeaderValue(strings.TrimSpace(b.expand(c.value)))
		isConstant := !nginxconf.HasVariable(string(value))
		if c.appends && value == "" {
			continue
		}
		if c.appends && isConstant && name != "Content-Type" {
			before := h.Append[name]
			if before != "" && name == "Set-Cookie" {
				return nil, fmt.Errorf("%s: add_header can add only one cookie", c.from)
			}
			h.Append[name] = spec.HeaderValue(strings.TrimPrefix(string(before+", "+value), ", "))
			continue
		}
		delete(h.Set, name)
		delete(h.Append, name)
		delete(h.FromRequest, name)
		h.Remove = slices.DeleteFunc(h.Remove, func(other spec.HeaderName) bool { return other == name })
		switch {
		case value == "":
			h.Remove = append(h.Remove, name)
		case isConstant:
			h.Set[name] = value
		default:
			h.FromRequest[name] = text
		}
	}
	if len(h.Set) == 0 {
		h.Set = nil
	}
	if len(h.Append) == 0 {
		h.Append = nil
	}
	if len(h.FromRequest) == 0 {
		h.FromRequest = nil
	}
	return h, nil
}
