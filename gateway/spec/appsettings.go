package spec

import (
	"path/filepath"
	"slices"
	"strings"
)

// move describes what happens to the field from of the appsettings.json format. The value is either moved to the
// field to in this package's format, or converted by the function convert.
type move struct {
	from, to string
	convert  func(r *fileReader, root *tree, section string, e entry)
	needs    []string // the field is only converted if it has one of these; otherwise it is for the .NET program alone
}

var moves = slices.Concat([]move{
	{from: "Gateway.HttpUrl", to: "listeners.http"},
	{from: "Gateway.HttpsUrl", to: "listeners.https"},
	{from: "Gateway.AgentSocketPath", to: "listeners.socket"},
	{from: "Gateway.Routes", to: "routes"},
	{from: "Gateway.Clusters", to: "clusters"},
	{from: "AgentSocketPath", to: "listeners.socket"},
	{from: "Pragmatic.Agent.Announce", to: "announce"},
}, conversions("Gateway."), conversions(""))

// conversions returns the moves for all sections that can be converted. These sections can be inside of the section
// Gateway or next to it. Cookies are converted last, because their conversion needs the settings of OpenIdConnect.
func conversions(above string) []move {
	issuer := []string{"Authority", "MetadataAddress"}
	return []move{
		{from: above + rateSection, convert: (*fileReader).rateOptions},
		{from: above + "TenantResolver", convert: (*fileReader).tenantOptions},
		{from: above + "Authentication.JwtBearer", convert: (*fileReader).bearerOptions},
		{from: above + "Authentication.Schemes.Bearer", convert: (*fileReader).bearerOptions, needs: issuer},
		{from: above + "Authentication.OpenIdConnect", convert: (*fileReader).openIDOptions},
		{from: above + "Authentication.Schemes.OpenIdConnect", convert: (*fileReader).openIDOptions, needs: issuer},
		{from: above + "Authentication.Cookie", convert: (*fileReader).cookieOptions},
		{from: above + "Authentication.Cookies", convert: (*fileReader).cookieOptions},
	}
}

// appSettings converts the fields of the appsettings.json format. Values keep their positions for messages.
func (r *fileReader) appSettings(t *tree, settings bool) {
	for _, m := range moves {
		r.move(t, m)
	}
	t.entries = slices.DeleteFunc(t.entries, func(e entry) bool { return r.leftOver(e, "", settings) })
}

// settingsSections identify the settings file of a .NET program, which can contain the gateway's settings and
// those of other programs.
var settingsSections = []string{"Gateway", "Pragmatic", "Logging", "AllowedHosts", "ConnectionStrings", "Kestrel", "Serilog"}

func isSettings(t *tree) bool {
	own := slices.ContainsFunc(t.entries, func(e entry) bool { return containsFolded([]string{"Gateway", "Clusters"}, e.name) })
	foreign := foreignTree(t) != ""
	return slices.ContainsFunc(t.entries, func(e entry) bool { return slices.Contains(settingsSections, e.name) }) && (own || !foreign)
}

func isSettingsName(file string) bool {
	return strings.HasPrefix(strings.ToLower(filepath.Base(file)), "appsettings")
}

func (r *fileReader) move(t *tree, m move) {
	e, ok := t.takeOut(strings.Split(m.from, "."))
	switch {
	case !ok:
	case m.needs != nil && !slices.ContainsFunc(e.value.entries, func(e entry) bool { return containsFolded(m.needs, e.name) }):
		r.others = append(r.others, m.from)
	case m.convert != nil && e.value.kind == null:
	case m.convert != nil && e.value.kind != dict && !strings.HasSuffix(m.from, "TenantResolver"):
		r.fault(e.at, m.from, "expected fields, not %s", e.value.kind)
	case m.convert != nil:
		m.convert(r, t, m.from, e)
	default:
		t.putAt(strings.Split(m.to, "."), e)
	}
}

func (t *tree) takeOut(path []string) (entry, bool) {
	i := slices.IndexFunc(t.entries, func(e entry) bool { return fold(e.name) == fold(path[0]) })
	switch {
	case i < 0:
		return entry{}, false
	case len(path) > 1:
		return t.entries[i].value.takeOut(path[1:])
	}
	e := t.entries[i]
	t.entries = slices.Delete(t.entries, i, i+1)
	return e, true
}

// putAt adds an entry at a path of names, and creates missing dicts.
func (t *tree) putAt(path []string, e entry) {
	for _, name := range path[:len(path)-1] {
		t = t.own(name, e.at, dict)
	}
	t.entries = append(t.entries, entry{path[len(path)-1], e.at, e.value})
}

// leftOver reports whether an entry is a dict from which values were moved. It reports the remaining fields as
// unknown.
func (r *fileReader) leftOver(e entry, above string, settings bool) bool {
	path, below := join(above, e.name), []string{}
	for _, m := range moves {
		if rest, ok := after(fold(m.from), fold(path)); ok && rest != "" {
			name, _, _ := strings.Cut(m.from[len(m.from)-len(rest):], ".")
			below = append(below, name)
		}
	}
	if len(below) == 0 {
		return false
	}
	if e.value.kind != dict {
		r.fault(e.at, path, "expected fields, not %s", e.value.kind)
	}
	for _, inner := range e.value.entries {
		if !r.leftOver(inner, path, settings) {
			hint := DidYouMean(inner.name, slices.Values(slices.Compact(below)))
			if settings && hint == "" && !strings.EqualFold(path, "Gateway") {
				r.others = append(r.others, shorten(join(path, inner.name)))
				continue
			}
			r.fault(inner.at, path, "unknown field %q%s", shorten(inner.name), hint)
		}
	}
	return true
}

func (r *fileReader) byRouteID(t *tree) *tree {
	if t.kind != list {
		return t
	}
	routes := &tree{kind: dict, at: t.at}
	for i, item := range t.items {
		if item = r.convertType(item, i, len(t.items)); item == nil {
			continue
		}
		id := item.find("routeId")
		if id == item || id.text == "" {
			r.fault(item.at, "routes", "[%d]: RouteId is missing", i)
			continue
		}
		routes.entries = append(routes.entries, entry{id.text, item.at, item})
		r.listed[strings.ToLower(id.text)] = true
	}
	r.noticeCase(routes)
	return routes
}

// preferClusters removes the backends of a route if a cluster with the same id has destinations. It is only used for
// files in the appsettings.json format. In the gateway's own format, this combination is an error.
func (r *fileReader) preferClusters() {
	for id, route := range r.file.Routes {
		cluster := r.file.Clusters[id]
		if !r.listed[id] || len(route.Backends) == 0 || cluster == nil || len(cluster.Destinations) == 0 {
			continue
		}
		key := strings.Join([]string{root, "routes", id}, "/")
		route.Backends, route.Cluster = nil, ClusterID(id)
		at := r.places[key].find("backends").at
		r.notice(at, key, "backends are not used: the cluster of the same name has destinations")
	}
}
