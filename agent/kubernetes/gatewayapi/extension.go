package gatewayapi

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"grapevine/agent/kubernetes/kuberoutes"
	"grapevine/gateway/spec"
)

// maxExtension limits the JSON of an extension's fields, in bytes, because each route of the rule gets a copy.
const maxExtension = 16 << 10

var extensionFields = []string{"requireAuth", "auth", "forwardAuth", "ipAllowList", "ipDenyList", "limits", "retry", "idleTimeout", "hold"}

// extension is what the filter ExtensionRef adds to the routes of a rule. See docs/reference/route-filter.md.
type extension struct {
	*spec.Route
	authCluster kuberoutes.Key // zero without forwardAuth
}

// dependency is an object that the translation of a route has read.
type dependency struct {
	kind   *kuberoutes.Kind
	name   kuberoutes.Name
	object kuberoutes.Object // nil if it is missing
}

// read returns an object or nil. The route is translated again when that changes.
func (b *builder) read(kind *kuberoutes.Kind, namespace, name string) kuberoutes.Object {
	d := dependency{kind: kind, name: kuberoutes.Name{Namespace: namespace, Name: name}}
	d.object = b.Objects[kind][d.name]
	b.dependencies = append(b.dependencies, d)
	return d.object
}

// extend applies the filter ExtensionRef.
func (b *builder) extend(a *action, r *reference) (err error) {
	reason := unsupportedValue
	configMap, exists := b.read(kuberoutes.ConfigMaps, b.ref.Namespace, r.Name).(*kuberoutes.ConfigMap)
	switch {
	case !r.is("", "ConfigMap", "") || r.Namespace != "":
		reason = "InvalidKind"
		err = errors.New("this ExtensionRef is not supported, only a ConfigMap of the route's namespace is")
	case !exists:
		reason = "BackendNotFound"
		err = errors.New("it doesn't exist in the route's namespace")
	default:
		a.extension, err = b.extensionOf(configMap.Data["route"])
	}
	if err != nil {
		err = fmt.Errorf("%s %s: %w", r.Kind, r.Name, err)
		b.unresolved = cmp.Or(b.unresolved, problemf(reason, "%v", err))
	}
	return err
}

func (b *builder) extensionOf(text string) (e extension, err error) {
	e.Route, err = decodeExtension(text)
	if err == nil {
		err = b.confine(e.Route)
	}
	if err == nil && e.ForwardAuth != nil {
		e.authCluster, err = b.connectAuth(e.ForwardAuth)
	}
	return e, err
}

// decodeExtension doesn't merge the text into a whole route, because a merge would drop restrictions that have no value.
func decodeExtension(text string) (*spec.Route, error) {
	const key = routePrefix + "filter"
	if text == "" {
		return nil, errors.New("its key route is missing or empty")
	}
	decoded, err := spec.Decode(key, []byte(text), spec.FormYAML)
	// The rule has the path and the backends. A filter that has one of them is refused below, for that field.
	r, _ := decoded.Value.(*spec.Route)
	if faults, _ := errors.AsType[spec.Faults](err); len(faults) > 0 && (r == nil || r.IsSettings()) {
		faults[0].Key = "route"
		return nil, faults[0]
	}
	encoded := spec.Encode(decoded.Value)
	if len(encoded) > maxExtension {
		return nil, fmt.Errorf("its key route has more than %d bytes as JSON", maxExtension)
	}
	var fields map[string]any
	_ = json.Unmarshal(encoded, &fields) // Encode returns an object
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		if !slices.Contains(extensionFields, name) {
			return nil, fmt.Errorf("%s: a filter can only set %s", name, strings.Join(extensionFields, ", "))
		}
	}
	return r, nil
}

// apply sets the fields of a route that forwards or redirects. A redirect gets none that concern backends, so that it can
// share a ConfigMap with other rules.
func (e extension) apply(s *spec.Route) {
	s.RequireAuth = e.RequireAuth
	s.Auth, s.ForwardAuth = e.Auth, e.ForwardAuth
	s.IPAllowList, s.IPDenyList = e.IPAllowList, e.IPDenyList
	if s.Redirect == nil {
		s.Limits, s.Retry = e.Limits, e.Retry
		s.IdleTimeout, s.Hold = e.IdleTimeout, e.Hold
	} else if l := e.Limits; l != nil {
		s.Limits = &spec.Limits{Rate: l.Rate, SecondRate: l.SecondRate, MaxConcurrentPerClient: l.MaxConcurrentPerClient}
	}
}
