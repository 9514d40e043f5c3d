package openapi

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"grapevine/gateway/spec"
)

// Service is a cluster whose instances serve a document.
type Service struct {
	ID string
	// Revision changes when the document may have changed, so that it is fetched again.
	Revision string
	// Instances are asked for the document in this order.
	Instances []Instance
	// VersionHeader is the header that selects Version, or "".
	VersionHeader, Version string
	Routes                 []Route
}

// Route is a route that forwards requests to a service.
type Route struct {
	ID   string
	Spec *spec.Route
	// Serves reports whether the route forwards an operation, and what it requires. public is the path that
	// clients send, and received is the one that the service gets. Both are templates.
	Serves func(method, public, received string) (Access, bool)
}

// receivedPath returns the path that the service receives for a path of its document. base is the base path of its server.
func (r *Route) receivedPath(base, path string) string {
	if base == string(r.Spec.PathRemovePrefix) { // the service names its public URL, as FastAPI does with root_path
		return path
	}
	return base + path
}

// publicPath reverses the route's changes to a path. It returns "" if the route never forwards this path.
func (r *Route) publicPath(received string) string {
	rest, ok := strings.CutPrefix(received, strings.TrimSuffix(string(r.Spec.PathPrefix), "/"))
	if !ok || rest != "" && rest[0] != '/' {
		return ""
	}
	return cmp.Or(strings.TrimSuffix(string(r.Spec.PathRemovePrefix), "/")+rest, "/")
}

// merger builds the merged document.
type merger struct {
	merged object
	tags   map[string]bool // names of the tags in merged
	left   int             // bytes of maxMerged
}

func newMerger(s *spec.OpenAPI) *merger {
	info := object{"title": cmp.Or(s.Title, "API"), "version": cmp.Or(s.Version, "1.0.0")}
	if s.Description != "" {
		info["description"] = s.Description
	}
	return &merger{object{"openapi": "3.1.0", "info": info, "paths": object{}}, map[string]bool{}, maxMerged}
}

func (m *merger) omit(r Route, reason string) { child(m.merged, "x-omitted-routes")[r.ID] = reason }

// add adds the operations of a service. from is nil if its document could not be fetched. If the service exceeds a limit,
// add omits all its routes, and returns an error.
func (m *merger) add(s *Service, from *source) error {
	if from == nil {
		for _, r := range s.Routes {
			m.omit(r, "The document of its service could not be read. The log of the gateway has the reason.")
		}
		return nil
	}
	limit := min(from.allowance(), m.left)
	part := &servicePart{service: s, merger: m, object: object{}, left: limit, described: map[string]bool{}}
	for _, r := range s.Routes {
		if r.Spec.Rewrite != nil {
			m.omit(r, "It rewrites paths with a regular expression.")
		} else if part.left >= 0 {
			part.addRoute(r, from)
		}
	}
	if part.left >= 0 {
		m.left -= limit - part.left
		addFields(m.merged, part.object)
		maps.Copy(m.tags, part.described)
		return nil
	}
	err := errTooLarge(limit)
	if limit < from.allowance() {
		err = fmt.Errorf("the merged document would exceed its limit of %d MiB", maxMerged>>20)
	}
	for _, r := range s.Routes {
		m.omit(r, fmt.Sprintf("Its service is left out: %v.", err))
	}
	return err
}

// addFields adds the fields of from to the fields of to, at all levels. It concatenates lists.
func addFields(to, from object) {
	for name, v := range from {
		switch v := v.(type) {
		case object:
			addFields(child(to, name), v)
		case []any:
			to[name] = append(asList(to[name]), v...)
		default:
			to[name] = v
		}
	}
}

// servicePart collects what a service adds to the merged document, until it is known to fit.
type servicePart struct {
	service   *Service
	merger    *merger
	object    object
	described map[string]bool // names of the tags in object
	left      int             // the bytes that the service may still add; negative beyond its limit
}

func (p *servicePart) addRoute(r Route, from *source) {
	prefix := escapeID(r.ID) + "."
	if len(r.Spec.Split) > 0 { // its services may use the same names
		prefix += escapeID(p.service.ID) + "."
	}
	m := routeMerger{copier{from: from, to: p.object, route: r, prefix: prefix, moved: map[string]string{}, left: &p.left}, p}
	for _, o := range from.operations {
		if m.add(o); p.left < 0 {
			return
		}
	}
}

// has reports whether this service or an earlier one has added an operation.
func (p *servicePart) has(path, method string) bool {
	in := func(o object) bool { return asObject(asObject(o["paths"])[path])[method] != nil }
	return in(p.object) || in(p.merger.merged)
}

// escapeID doubles dots, because a single dot ends an id in a name.
func escapeID(id string) string { return strings.ReplaceAll(id, ".", "..") }

// routeMerger adds the operations that one route forwards.
type routeMerger struct {
	copier
	part *servicePart
}

func (m *routeMerger) add(o operation) {
	received := m.route.receivedPath(o.base, o.path)
	public := m.route.publicPath(received)
	if public == "" || m.part.has(public, o.method) {
		return
	}
	access, ok := m.route.Serves(strings.ToUpper(o.method), public, received)
	if !ok {
		return
	}
	size := sizeOf([]any{o.object, o.item["summary"], o.item["description"], o.item["parameters"], m.from.document["security"]}, 2)
	if m.spend(len(public) + size) {
		child(child(m.to, "paths"), public)[o.method] = m.encode(m.operation(o.object, o.item, access), size)
		m.copyPending()
	}
}

// operation copies an operation with all that it inherits, because one path may have operations of several services.
func (m *routeMerger) operation(from, item object, access Access) object {
	to := m.object(from, "")
	delete(to, "servers")
	for _, name := range []string{"summary", "description"} {
		if to[name] == nil && item[name] != nil {
			to[name] = item[name]
		}
	}
	if from["security"] == nil && m.from.document["security"] != nil {
		to["security"] = m.security(asList(m.from.document["security"]))
	}
	m.copyPending()
	secure(m.to, to, access)
	if parameters := m.parameters(from, item); parameters != nil {
		to["parameters"] = parameters
	}
	if to["tags"] == nil {
		to["tags"] = []any{m.route.ID}
	}
	for _, tag := range asList(to["tags"]) {
		m.describeTag(asText(tag))
	}
	return to
}

func (m *routeMerger) describeTag(name string) {
	tag := m.from.tags[name]
	if tag == nil || m.part.described[name] || m.part.merger.tags[name] {
		return
	}
	if size := sizeOf(tag, 1); m.spend(size) {
		m.to["tags"], m.part.described[name] = append(asList(m.to["tags"]), m.encode(tag, size)), true
	}
}

// parameters returns the parameters of an operation, of its path, and of the gateway.
func (m *routeMerger) parameters(operation, item object) (list []any) {
	all := slices.Concat(asList(operation["parameters"]), asList(item["parameters"]))
	for _, segment := range m.route.Spec.PathRemovePrefix.Template().Segments {
		if segment.Kind == spec.Parameter {
			all = append(all, object{"in": "path", "name": segment.Text, "required": true, "schema": object{"type": "string"}})
		}
	}
	if s := m.part.service; s.VersionHeader != "" && s.Version != "" {
		all = append(all, object{"in": "header", "name": s.VersionHeader, "schema": object{"type": "string"}, "example": s.Version})
	}
	seen := map[[3]string]bool{}
	for _, parameter := range all {
		p := m.from.resolve(parameter)
		key := [...]string{asText(p["in"]), asText(p["name"]), asText(p["$ref"])}
		if !m.spend(len(key[0]) + len(key[1]) + len(key[2])) {
			break
		}
		if !seen[key] {
			list, seen[key] = append(list, m.value(parameter)), true
		}
	}
	return list
}

// encode returns JSON with sorted names, so that all nodes serve the same bytes.
func encode(v any) []byte {
	data, err := json.Marshal(v)
	if err != nil { // all values come from a parser or from this package
		panic(err)
	}
	return append(data, '\n')
}
