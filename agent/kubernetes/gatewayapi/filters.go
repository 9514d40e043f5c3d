package gatewayapi

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/textproto"
	"slices"
	"strconv"
	"strings"
	"time"

	"grapevine/gateway/spec"
)

// action is what a rule does with its requests.
type action struct {
	shares            []share
	mirror            *backend
	mirrorPercent     float64
	request, response *spec.HeaderChanges
	redirect, rewrite *urlChange
	cors              *spec.CORS
	timeout           spec.Duration
	extension         extension
}

// addFilter fails for every filter that it doesn't know, because that might restrict access.
func (b *builder) addFilter(a *action, f filter) error {
	switch {
	case f.Type == "RequestHeaderModifier" && f.RequestHeaderModifier != nil:
		a.request = f.RequestHeaderModifier.changes()
	case f.Type == "ResponseHeaderModifier" && f.ResponseHeaderModifier != nil:
		a.response = f.ResponseHeaderModifier.changes()
	case f.Type == "RequestRedirect" && f.RequestRedirect != nil:
		a.redirect = f.RequestRedirect
	case f.Type == "URLRewrite" && f.URLRewrite != nil:
		a.rewrite = f.URLRewrite
	case f.Type == "ExtensionRef" && f.ExtensionRef != nil:
		return b.extend(a, f.ExtensionRef)
	case f.Type == "CORS" && f.CORS != nil:
		a.cors = f.CORS.policy()
		if at := slices.Index(a.cors.ExposeHeaders, "*"); at >= 0 && a.cors.Credentials {
			a.cors.ExposeHeaders = slices.Delete(a.cors.ExposeHeaders, at, at+1)
			b.ignore("With allowCredentials, * in exposeHeaders has no effect: list the headers.")
		}
	case f.Type == "RequestMirror" && a.mirror != nil:
		b.ignore("Only the first RequestMirror of a rule is supported.")
	case f.Type == "RequestMirror" && f.RequestMirror != nil:
		a.mirror, a.mirrorPercent = new(b.backendOf(&f.RequestMirror.BackendRef)), f.RequestMirror.percent()
	default:
		return fmt.Errorf("the filter %s is not supported", f.Type)
	}
	return nil
}

// addFilters applies the filters of a backendRef.
func (s *share) addFilters(filters []filter) error {
	for _, f := range filters {
		switch {
		case f.Type == "RequestHeaderModifier" && f.RequestHeaderModifier != nil && s.request == nil:
			s.request = f.RequestHeaderModifier.changes()
		case f.Type == "ResponseHeaderModifier" && f.ResponseHeaderModifier != nil && s.response == nil:
			s.response = f.ResponseHeaderModifier.changes()
		default:
			return fmt.Errorf("the filter %s of a backendRef is not supported, only one RequestHeaderModifier and one ResponseHeaderModifier are", f.Type)
		}
	}
	return nil
}

func (m *requestMirror) percent() float64 {
	if f := m.Fraction; f != nil {
		return 100 * float64(f.Numerator) / float64(cmp.Or(f.Denominator, 100))
	}
	return float64(*cmp.Or(m.Percent, new(100)))
}

// changes uses only the first entry for a name in each list.
func (m *headerModifier) changes() *spec.HeaderChanges {
	canonical := func(name string) spec.HeaderName { return spec.HeaderName(textproto.CanonicalMIMEHeaderKey(name)) }
	values := func(list []namedValue) map[spec.HeaderName]spec.HeaderValue {
		if len(list) == 0 {
			return nil
		}
		all := map[spec.HeaderName]spec.HeaderValue{}
		for _, h := range slices.Backward(list) {
			all[canonical(h.Name)] = spec.HeaderValue(h.Value)
		}
		return all
	}
	c := &spec.HeaderChanges{Set: values(m.Set), Append: values(m.Add)}
	for _, name := range m.Remove {
		if _, replaced := c.Set[canonical(name)]; !replaced {
			c.Remove = append(c.Remove, canonical(name))
		}
	}
	return c
}

func (f *corsFilter) policy() *spec.CORS {
	const defaultMaxAge, longestMaxAge = 5, 24 * 60 * 60 // of the specification, and of the gateway
	c := &spec.CORS{
		Origins: texts[spec.Origin](f.AllowOrigins), Methods: texts[spec.Method](f.AllowMethods), Credentials: f.AllowCredentials,
		Headers: texts[spec.HeaderName](f.AllowHeaders), ExposeHeaders: texts[spec.HeaderName](f.ExposeHeaders),
		MaxAge: spec.Duration(time.Duration(min(cmp.Or(f.MaxAge, defaultMaxAge), longestMaxAge)) * time.Second),
	}
	c.EchoOrigin = c.Credentials && slices.Contains(c.Origins, "*")
	if c.Headers == nil { // an absent list would allow all headers; browsers allow this one anyway
		c.Headers = []spec.HeaderName{"Accept"}
	}
	return c
}

func texts[T ~string](list []string) (all []T) {
	for _, s := range list {
		all = append(all, T(s))
	}
	return all
}

// apply sets the fields for the filters. The backends must have been set. prefix is the prefix that match.selection returns.
func (a *action) apply(s *spec.Route, prefix spec.Path, listener origin) error {
	s.CORS = a.cors
	if a.response != nil {
		s.Changes = &spec.Transforms{Response: a.response}
	}
	switch {
	case a.redirect != nil:
		return a.redirect.redirect(s, prefix, listener)
	case s.Respond != nil:
		return nil
	}
	s.Timeout = a.timeout
	request := a.request
	if a.rewrite != nil && a.rewrite.Hostname != "" {
		request = new(*cmp.Or(request, &spec.HeaderChanges{})) // other matches share the original
		set := map[spec.HeaderName]spec.HeaderValue{}
		maps.Copy(set, request.Set)
		set["Host"], request.Set = spec.HeaderValue(a.rewrite.Hostname), set
	}
	if request != nil {
		s.Changes = &spec.Transforms{Request: request, Response: a.response}
	}
	if a.rewrite == nil {
		return nil
	}
	path, whole, err := a.rewrite.replacement(s, prefix)
	if whole {
		s.Rewrite = &spec.Rewrite{Regex: "^.+$", To: strings.ReplaceAll(path, "$", "$$")}
	} else if path != "/" {
		s.PathPrefix = spec.Prefix(path)
	}
	return err
}

// replacement returns the new path, or the new prefix. For a prefix, it makes s remove the old one.
func (u *urlChange) replacement(s *spec.Route, prefix spec.Path) (path string, whole bool, err error) {
	switch u.Path.Type {
	case "":
		return "/", false, nil
	case "ReplaceFullPath":
		return literalPath(u.Path.ReplaceFullPath), true, nil
	case "ReplacePrefixMatch":
		if prefix == "" {
			return "", false, errors.New("replacePrefixMatch needs a match of the type PathPrefix")
		}
		if prefix != "/" {
			s.PathRemovePrefix = prefix
		}
		return literalPath(strings.TrimSuffix(u.Path.ReplacePrefixMatch, "/")), false, nil
	}
	return "", false, fmt.Errorf("the type of path %s is not supported", u.Path.Type)
}

var defaultPorts = map[string]int{"http": 80, "https": 443}

func (u *urlChange) redirect(s *spec.Route, prefix spec.Path, listener origin) error {
	scheme, port := cmp.Or(u.Scheme, listener.scheme), cmp.Or(u.Port, defaultPorts[u.Scheme], listener.port)
	if defaultPorts[scheme] == 0 || u.Hostname != "" && !isHostname(u.Hostname) {
		return errors.New("the scheme or the hostname of the redirect is not valid")
	}
	to := scheme + "://" + cmp.Or(u.Hostname, "{host}")
	if port != defaultPorts[scheme] {
		to += ":" + strconv.Itoa(port)
	}
	path, whole, err := u.replacement(s, prefix)
	s.Redirect = &spec.Redirect{To: spec.Target(to + path), Status: cmp.Or(u.StatusCode, 302), AppendPath: !whole}
	return err
}
