package headers

import (
	"bytes"
	"maps"
	"slices"
	"strings"

	"grapevine/gateway/errcode"
	"grapevine/gateway/exchange"
	"grapevine/gateway/routing"
	"grapevine/gateway/spec"
)

// FromRequest sets headers to texts with parts of a request. It is immutable.
type FromRequest []textField

type textField struct {
	name      string
	text      text
	hasSecret bool
}

// NewFromRequest returns the headers for a route with a path. secret is nil if references to secrets stay as they are.
func NewFromRequest(texts map[spec.HeaderName]spec.RequestText, path spec.Path, secret func(spec.SecretRef) string) (f FromRequest) {
	for _, name := range slices.Sorted(maps.Keys(texts)) {
		t := newText(texts[name], path, secret)
		f = append(f, textField{string(name), t, slices.ContainsFunc(t, func(p piece) bool { return p.withSecrets != p.Text })})
	}
	return f
}

// Set sets the headers of to, which is the request of x or one that is made for it. It responds and returns false if
// a value can't be sent.
func (f FromRequest) Set(x *exchange.Exchange, to *exchange.Request) bool {
	var memory [32][]byte
	values, s := memory[:0], current(x)
	var secrets Secrets
	for _, field := range f { // all are read first, so that one header doesn't depend on another
		value, ok := field.text.render(s, false)
		if ok && field.hasSecret {
			secret := secretField{name: []byte(field.name), reference: value}
			secret.value, ok = field.text.render(s, true)
			secrets = append(secrets, secret)
		}
		if !ok {
			x.Fail(errcode.HeadTooLarge.Problem("The header " + field.name + ", which the route makes of parts of the request, would be too large."))
			return false
		}
		values = append(values, value)
	}
	if secrets != nil {
		secretsOfRequest.Set(x, secrets)
	}
	for i, field := range f {
		if !strings.EqualFold(field.name, "Host") {
			replace(&to.Fields, field.name, values[i])
			continue
		}
		var name [256]byte
		if host, err := routing.Hostname(values[i], name[:0]); err != nil || len(host) == 0 {
			x.Fail(errcode.BadHost.Problem("The Host that the route makes of parts of the request is not valid."))
			return false
		}
		to.Authority = values[i]
	}
	return true
}

// replace removes a header in all spellings, and adds it again unless the value is empty.
func replace(fields *exchange.Fields, name string, value []byte) {
	fields.DelFunc(func(other []byte) bool { return exchange.SameField(other, name) })
	if len(value) > 0 {
		fields.Add(name, value)
	}
}

// NewRequestTexts returns the step for transforms.request.fromRequest, or the zero Step. It must precede the route's
// other changes of the request, also because it keeps the headers that texts for the response need.
func NewRequestTexts(r *spec.Route, secret func(spec.SecretRef) string) exchange.Step {
	if r.Changes == nil || r.Changes.Request == nil {
		return exchange.Step{}
	}
	f, keeps := NewFromRequest(r.Changes.Request.FromRequest, r.Path, secret), responseNeedsHeaders(r)
	if f == nil && !keeps {
		return exchange.Step{}
	}
	return exchange.Step{Name: "headers from the request", Request: func(x *exchange.Exchange) bool {
		if keeps {
			unchanged.Set(x, new(slices.Clone(x.Request.Fields)))
		}
		return f.Set(x, &x.Request)
	}}
}

func responseNeedsHeaders(r *spec.Route) bool {
	var texts []spec.RequestText
	if r.Changes.Response != nil {
		texts = slices.Collect(maps.Values(r.Changes.Response.FromRequest))
	}
	for _, each := range r.ReplaceLocation {
		texts = append(texts, each.From, each.To)
	}
	return slices.ContainsFunc(texts, func(text spec.RequestText) bool { return strings.Contains(string(text), "{header:") })
}

// NewResponseTexts returns the step for transforms.response.fromRequest, or the zero Step.
func NewResponseTexts(r *spec.Route) exchange.Step {
	if r.Changes == nil || r.Changes.Response == nil || len(r.Changes.Response.FromRequest) == 0 {
		return exchange.Step{}
	}
	f := NewFromRequest(r.Changes.Response.FromRequest, r.Path, nil)
	onlySuccess := r.Changes.Response.OnlySuccess
	return exchange.Step{Name: "headers from the request", Response: func(x *exchange.Exchange) {
		s := asked(x)
		for _, field := range f {
			if !spec.IsSuccess(x.Response.Status) && slices.Contains(onlySuccess, spec.HeaderName(field.name)) {
				continue
			}
			value, _ := field.text.render(s, false) // one that is too long is left out
			replace(&x.Response.Fields, field.name, value)
		}
		for _, field := range f {
			field.text.addVary(&x.Response.Fields)
		}
	}}
}

// locations are the entries of replaceLocation.
type locations []struct{ from, to text }

// NewLocations returns the step for replaceLocation, or the zero Step.
func NewLocations(r *spec.Route) exchange.Step {
	if len(r.ReplaceLocation) == 0 {
		return exchange.Step{}
	}
	all := make(locations, len(r.ReplaceLocation))
	for i, each := range r.ReplaceLocation {
		all[i].from, all[i].to = newText(each.From, r.Path, nil), newText(each.To, r.Path, nil)
	}
	return exchange.Step{Name: "replace location", Response: all.apply}
}

func (all locations) apply(x *exchange.Exchange) {
	if x.Destination == "" && x.Response.StoredFrom == "" { // the gateway's own redirects are for clients already
		return
	}
	for i := range x.Response.Fields {
		switch f := &x.Response.Fields[i]; {
		case exchange.EqualName(f.Name, "Location"):
			f.Value = all.replace(x, f.Value)
		case exchange.EqualName(f.Name, "Refresh"): // such as "5; url=/next"
			start := bytes.IndexByte(f.Value, '=') + 1
			f.Value = slices.Concat(f.Value[:start], all.replace(x, f.Value[start:]))
		}
	}
	if x.Response.Fields.Has("Location") || x.Response.Fields.Has("Refresh") {
		for _, each := range all {
			each.from.addVary(&x.Response.Fields)
			each.to.addVary(&x.Response.Fields)
		}
	}
}

func (all locations) replace(x *exchange.Exchange, url []byte) []byte {
	s := asked(x)
	for _, each := range all {
		from, ok := each.from.render(s, false)
		rest, matches := bytes.CutPrefix(url, from)
		if !ok || !matches {
			continue
		}
		to, _ := each.to.render(s, false)
		replaced := slices.Concat(to, rest)
		if bytes.HasPrefix(to, []byte("/")) && !strings.HasPrefix(each.to[0].Text, "//") { // //name would be another host
			return slices.Concat(x.PathPrefix, []byte("/"), bytes.TrimLeft(replaced, `/\`))
		}
		return replaced
	}
	return url
}
