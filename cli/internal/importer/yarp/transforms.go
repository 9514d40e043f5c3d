package yarp

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"grapevine/agent/migrate/proxydefaults"
	"grapevine/cli/internal/importer"
	"grapevine/cli/internal/importer/source"
)

// transformer converts the transforms of one route.
type transformer struct {
	*importer.Builder
	route        *importer.Route
	path         pathChange
	originalHost bool
}

var errNoCounterpart = errors.New("this transform has no counterpart, and the backend may rely on it")

func (c *converter) transforms(r *importer.Route, match template, cluster *importer.Cluster) {
	t := transformer{Builder: c.Builder, route: r, path: pathChange{match: match}}
	for _, n := range r.From.Get("Transforms").All() {
		// One field names the transform, and the others are its options. The fields of unknown transforms stay unread.
		for _, field := range n.Peek() {
			known, err := t.convert(field, n)
			if known {
				field.Skip()
			}
			if err != nil {
				n.Skip()
				r.Deny(field, "%v", err)
			}
		}
		if len(n.Peek()) == 0 && n.Text() != "" {
			n.Fail(`expected a transform, such as {"PathPrefix": "/api"}`)
		}
	}
	t.path.addPrefix(r.CommonPrefix(cluster))
	t.path.applyTo(r)
	if hasHost := r.Changes != nil && r.Changes.Request != nil && r.Changes.Request.Set["Host"] != ""; !t.originalHost && !hasHost {
		r.SetCommonHost(cluster)
	}
}

func (t *transformer) convert(n, options *source.Node) (known bool, err error) {
	switch strings.ToLower(n.Name) {
	case "pathprefix":
		t.path.addPrefix(absolute(n.Text()))
	case "pathremoveprefix":
		err = t.path.removePrefix(absolute(n.Text()))
	case "pathset":
		t.path.set(absolute(n.Text()))
	case "pathpattern":
		err = t.path.setPattern(n.Text())
	case "requestheaderoriginalhost":
		t.originalHost = n.Bool(false)
	case "requestheader", "requestheaderremove":
		t.route.ChangeRequest(n, headerChange(n, options))
	case "responseheader", "responseheaderremove":
		t.responseHeader(n, options)
	case "queryvalueparameter":
		err = t.setParameter(n.Text(), options.Get("Set"))
	case "queryremoveparameter":
		query := importer.Ensure(&importer.Ensure(&t.route.Changes).Query)
		delete(query.Set, n.Text())
		query.Remove = importer.Unique(append(query.Remove, n.Text()))
	case "requestheaderscopy", "responseheaderscopy", "responsetrailerscopy":
		if !n.Bool(true) {
			err = errNoCounterpart
		}
	case "x-forwarded", "forwarded":
		t.Omit(options, "the gateway always sets X-Forwarded-For, -Host and -Proto; see trustedProxies in gateway/config/headers")
	case "responsetrailer", "responsetrailerremove", "responsetrailersallowed":
		t.Omit(options, "trailers are forwarded unchanged")
	case "clientcert", "httpmethodchange", "queryrouteparameter", "requestheaderroutevalue", "requestheadersallowed", "responseheadersallowed":
		err = errNoCounterpart
	default:
		return false, nil
	}
	return true, err
}

func headerChange(n, options *source.Node) proxydefaults.HeaderChange {
	set, appended := options.Get("Set"), options.Get("Append")
	return proxydefaults.HeaderChange{Name: n.Text(), Value: cmp.Or(set, appended).Text(), Append: set == nil && appended != nil}
}

func (t *transformer) responseHeader(n, options *source.Node) {
	switch when := options.Get("When"); {
	case when.Is("Failure"):
		t.Omit(options, "a transform can't be limited to error responses")
		return
	case !when.Is("Always"):
		t.Note(n, "this transform also changes error responses")
	}
	t.route.ChangeResponse(n, headerChange(n, options))
}

func (t *transformer) setParameter(name string, value *source.Node) error {
	if value == nil {
		return errors.New("a query parameter can be set, but not appended; write Set if the client's own value is not needed")
	}
	query := importer.Ensure(&importer.Ensure(&t.route.Changes).Query)
	query.Remove = slices.DeleteFunc(query.Remove, func(other string) bool { return other == name })
	importer.Put(&query.Set, name, value.Text())
	return nil
}
