package ingress

import (
	"cmp"
	"fmt"
	"net/textproto"
	"slices"
	"strings"

	"grapevine/agent/migrate/nginxconf"
	"grapevine/agent/migrate/proxydefaults"
	"grapevine/gateway/spec"
	"grapevine/internal/base/xslices"
)

// headerChange sets a header. An empty value removes it, unless it is appended.
type headerChange struct {
	from, name, value string // from is the annotation
	appends           bool
	onlySuccess       bool // in ingress-nginx
}

func (c headerChange) header() spec.HeaderName {
	return spec.HeaderName(textproto.CanonicalMIMEHeaderKey(c.name))
}

func (c headerChange) isOfConnection() bool { return nginxconf.IsOfConnection(c.name) }

// valueOf returns the value of a header for the requests of a path.
func (b *builder) valueOf(c headerChange) (spec.RequestText, error) {
	for _, header := range nginxconf.HeadersIn(c.value) {
		if proxydefaults.IsIdentity(header) {
			b.path.item.ignore("%s: "+proxydefaults.IdentityRemoved, c.from, header)
		}
	}
	text, missing := nginxconf.RequestText(b.expand(c.value), nginxconf.WithUser(nil, b.path.item.settings.route.Credentials))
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

// changeHeaders adds the changes of the host's snippet, and then the changes of the path's snippet.
func (b *builder) changeHeaders(s *settings, forwards bool) (err error) {
	server, own := cmp.Or(b.snippet, new(snippet)), cmp.Or(s.snippet, new(snippet))
	hidden, added := own.hidden, own.added
	if hidden == nil {
		hidden = server.hidden
	}
	if added == nil {
		added = server.added
	}
	hidden = xslices.Without(hidden, func(c headerChange) bool {
		return slices.Contains(slices.Concat(server.passed, own.passed), c.header())
	})
	var t spec.Transforms
	if t.Request, err = b.headerChanges(slices.Concat(overwritten, server.request, own.request)); err != nil {
		return err
	}
	if t.Response, err = b.headerChanges(slices.Concat(hidden, b.hsts(added), server.response, own.response, added)); err != nil {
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
	h, i := new(spec.HeaderChanges), b.path.item
	for _, c := range all {
		text, err := b.valueOf(c)
		if err != nil {
			return nil, err
		}
		change := proxydefaults.HeaderChange{Name: c.name, Value: strings.TrimSpace(b.expand(c.value))}
		if c.appends && change.Value == "" {
			continue
		}
		if nginxconf.HasVariable(change.Value) {
			change.Value, change.FromRequest = string(text), true
		}
		change.Append = c.appends && !change.FromRequest && c.header() != "Content-Type"
		if change.Append && c.header() == "Set-Cookie" && h.Append["Set-Cookie"] != "" {
			return nil, fmt.Errorf("%s: add_header can add only one cookie", c.from)
		}
		if c.onlySuccess {
			i.differs("errors also get the headers of add_header")
			change.OnlySuccess = i.class.defaults().AddsOnlyToSuccesses
		}
		if !change.AddTo(h) {
			i.ignore("%s: errors get all values of %.100s, because it also has a change for all responses", c.from, c.name)
		}
	}
	return h, nil
}

// hsts returns the default header of a host with a certificate. Browsers ignore it over plain HTTP (RFC 6797 §8.1).
func (b *builder) hsts(added []headerChange) []headerChange {
	const name = "Strict-Transport-Security"
	if !b.secure || slices.ContainsFunc(added, func(c headerChange) bool { return c.header() == name }) {
		return nil
	}
	i := b.path.item
	i.differs("responses have no Strict-Transport-Security (HSTS), unless gateway/config/https has hsts")
	if value := i.class.defaults().HSTS; value != "" {
		return []headerChange{{name: name, value: value}}
	}
	return nil
}
