package spec

import (
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"grapevine/gateway/spec/syntax"
	"grapevine/internal/base/escape"
)

// move describes what happens to the field from of the appsettings.json format. The value is either moved to the
// field to in this package's format, or converted by the function convert.
type move struct {
	from, to string
	convert  func(r *fileReader, root *syntax.Tree, section string, e syntax.Entry)
	needs    []string // the field is only converted if it has one of these; otherwise it is for the .NET program alone
	late     bool     // it is converted when all files have been read, see convertLate
}

var moves = slices.Concat([]move{
	{from: "Gateway.HttpUrl", to: "listeners.http"},
	{from: "Gateway.HttpsUrl", to: "listeners.https"},
	{from: "Gateway.AgentSocketPath", to: "listeners.socket"},
	{from: "Gateway.Routes", to: "routes"},
	{from: "Gateway.Clusters", to: "clusters"},
	{from: "AgentSocketPath", to: "listeners.socket"},
	{from: "Pragmatic.Agent.Announce", to: "announce"},
}, conversions("Gateway."), conversions(""), uiConversions("Gateway."), uiConversions(""))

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
func (r *fileReader) appSettings(t *syntax.Tree, settings bool) {
	for i, m := range moves {
		if m.late {
			r.postpone(t, i, settings)
		} else {
			r.move(t, m)
		}
	}
	t.Entries = slices.DeleteFunc(t.Entries, func(e syntax.Entry) bool { return r.leftOver(e, "", settings) })
}

// settingsSections identify the settings file of a .NET program, which can contain the gateway's settings and
// the settings of other programs.
var settingsSections = []string{"Gateway", "Pragmatic", "Logging", "AllowedHosts", "ConnectionStrings", "Kestrel", "Serilog"}

func isSettings(t *syntax.Tree) bool {
	own := slices.ContainsFunc(t.Entries, func(e syntax.Entry) bool { return containsFolded([]string{"Gateway", "Clusters"}, e.Name) })
	foreign := foreignTree(t) != ""
	return slices.ContainsFunc(t.Entries, func(e syntax.Entry) bool { return slices.Contains(settingsSections, e.Name) }) && (own || !foreign)
}

func isSettingsName(file string) bool {
	return strings.HasPrefix(strings.ToLower(filepath.Base(file)), "appsettings")
}

func (r *fileReader) move(t *syntax.Tree, m move) {
	if e, ok := takeOut(t, strings.Split(m.from, ".")); ok {
		r.apply(m, t, e)
	}
}

// apply puts the entry that m has taken out of a file into t.
func (r *fileReader) apply(m move, t *syntax.Tree, e syntax.Entry) {
	switch {
	case m.needs != nil && !slices.ContainsFunc(e.Value.Entries, func(e syntax.Entry) bool { return containsFolded(m.needs, e.Name) }):
		r.others = append(r.others, m.from)
	case m.convert != nil && e.Value.Omitted:
		r.fault(e.At, m.from, noValue)
	case m.convert != nil && e.Value.Kind == syntax.Null:
	case m.convert != nil && e.Value.Kind != syntax.Dict && !strings.HasSuffix(m.from, "TenantResolver"):
		r.fault(e.At, m.from, "expected fields, not %s", e.Value.Kind)
	case m.convert != nil:
		m.convert(r, t, m.from, e)
	default:
		putAt(t, strings.Split(m.to, "."), e)
	}
}

func takeOut(t *syntax.Tree, path []string) (syntax.Entry, bool) {
	i := slices.IndexFunc(t.Entries, func(e syntax.Entry) bool { return fold(e.Name) == fold(path[0]) })
	switch {
	case i < 0:
		return syntax.Entry{}, false
	case len(path) > 1:
		return takeOut(t.Entries[i].Value, path[1:])
	}
	e := t.Entries[i]
	t.Entries = slices.Delete(t.Entries, i, i+1)
	return e, true
}

// putAt adds an entry at a path of names, and creates missing dicts.
func putAt(t *syntax.Tree, path []string, e syntax.Entry) {
	for _, name := range path[:len(path)-1] {
		t = t.Own(name, e.At, syntax.Dict)
	}
	t.Entries = append(t.Entries, syntax.Entry{Name: path[len(path)-1], At: e.At, Value: e.Value})
}

// leftOver reports whether an entry is a dict from which values were moved. It reports the remaining fields as
// unknown.
func (r *fileReader) leftOver(e syntax.Entry, above string, settings bool) bool {
	path, below := join(above, e.Name), []string{}
	for _, m := range moves {
		if rest, ok := after(fold(m.from), fold(path)); ok && rest != "" {
			name, _, _ := strings.Cut(m.from[len(m.from)-len(rest):], ".")
			below = append(below, name)
		}
	}
	if len(below) == 0 {
		return false
	}
	if e.Value.Kind != syntax.Dict {
		r.fault(e.At, path, "expected fields, not %s", e.Value.Kind)
	}
	for _, inner := range e.Value.Entries {
		if !r.leftOver(inner, path, settings) {
			hint := DidYouMean(inner.Name, slices.Values(slices.Compact(below)))
			if settings && hint == "" && !strings.EqualFold(path, "Gateway") {
				r.others = append(r.others, syntax.Shorten(join(path, inner.Name)))
				continue
			}
			r.fault(inner.At, path, "unknown field %q%s", syntax.Shorten(inner.Name), hint)
		}
	}
	return true
}

func (r *fileReader) byRouteID(t *syntax.Tree) *syntax.Tree {
	if t.Kind != syntax.List {
		return t
	}
	routes := &syntax.Tree{Kind: syntax.Dict, At: t.At}
	for i, item := range t.Items {
		if r.stops(item.At) {
			break
		}
		if item = r.convertType(item, i, len(t.Items)); item == nil {
			continue
		}
		id := findIn(item, "routeId")
		if id == item || id.Text == "" {
			r.fault(item.At, "routes", "[%d]: RouteId is missing", i)
			continue
		}
		routes.Entries = append(routes.Entries, syntax.Entry{Name: id.Text, At: item.At, Value: item})
		r.listed[strings.ToLower(id.Text)] = true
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
		at := findIn(r.positions[key], "backends").At
		r.notice(at, key, "backends are not used: the cluster of the same name has destinations")
	}
}

// rateSection is the section of appsettings.json that limits the requests of all routes.
const rateSection = "GatewayRateLimiting"

// rateOptions converts rateSection. Its defaults come from the profile gateway.
func (r *fileReader) rateOptions(root *syntax.Tree, section string, from syntax.Entry) {
	r.edgeOptions(root, section, from, "gateway")
}

// edgeOptions converts a section of rate limits to config.edge.
func (r *fileReader) edgeOptions(root *syntax.Tree, section string, from syntax.Entry, profile string) {
	edge := root.Own("config", from.At, syntax.Dict).Own("edge", from.At, syntax.Dict)
	if edge.Kind != syntax.Dict {
		r.fault(from.At, section, "can't be combined with this value of config.edge: remove one of them")
		return
	}
	o := &options{fileReader: r, section: section, to: edge}
	o.each(from.Value, "", func(name string, e syntax.Entry) {
		if name != "windowseconds" { // a field of Edge, or unknown
			o.set(e.Name, e, e.Value)
		} else if seconds, err := strconv.Atoi(e.Value.Text); err == nil && seconds >= 1 && seconds <= 86400 {
			o.set("window", e, textAt(strconv.Itoa(seconds)+"s", e.Value.At))
		} else {
			o.refuse(e, "must be a whole number of seconds from 1 to 86400")
		}
	})
	if !o.has("profile") {
		o.set("profile", from, textAt(profile, from.At))
	}
	if !isDisabled(from.Value) {
		r.clientLimit = syntax.Entry{Name: section, At: from.At}
	}
}

// noticeProxies adds a notice if a converted section limits each client, and the files trust no proxy. A .NET host that
// is set up for an ingress reads X-Forwarded-For from every peer.
func (r *fileReader) noticeProxies() {
	if r.clientLimit.Name == "" || r.file.Config["headers"].trustsProxies() {
		return
	}
	for _, name := range []string{"http", "https"} { // other listeners say nothing about these
		if l := r.file.NamedListeners[name]; l != nil && (l.TrustedProxies != nil || l.TrustAllProxies) {
			return
		}
	}
	r.notice(r.clientLimit.At, root+"/config/headers", r.clientLimit.Name+" limits each client address, so all visitors behind an ingress or "+
		"a load balancer share one limit, unless the store trusts it: list its addresses in trustedProxies of config.headers, or write [] there if there is none")
}

// trustsProxies reports whether the value is Headers, and says which proxies are trusted.
func (d Decoded) trustsProxies() bool {
	h, ok := d.Value.(*Headers)
	return ok && (h.TrustedProxies != nil || h.TrustAllProxies)
}

// whyUnused returns the notice for an unknown section of a .NET program's settings that was probably meant for the
// gateway, or "".
func whyUnused(e syntax.Entry) string {
	switch name := fold(e.Name); {
	case strings.Contains(name, "ratelimit") || DidYouMean(e.Name, slices.Values([]string{rateSection})) != "":
		return "is ignored, so it limits nothing: write " + rateSection + ", or config.edge"
	case strings.Contains(name, "circuitlimit"):
		return "is ignored, so it limits nothing: write " + circuitSection + ", or config.edge"
	case strings.HasPrefix(name, "gateway"):
		return "is ignored, because the gateway has no such section"
	case name == "reverseproxy":
		return "is ignored: " + foreignTree(&syntax.Tree{Entries: []syntax.Entry{e}})
	}
	return ""
}

// noticeCase adds one notice for the routes of a list that don't say whether they ignore case.
func (r *fileReader) noticeCase(routes *syntax.Tree) {
	var ids []string
	for _, e := range routes.Entries {
		path := fieldText(e.Value, "path") + fieldText(e.Value, "pathRegex")
		if literals := pathParameter.ReplaceAllString(path, ""); findIn(e.Value, "caseInsensitive") == e.Value && strings.ToLower(literals) != strings.ToUpper(literals) {
			ids = append(ids, syntax.Shorten(e.Name))
		}
	}
	const most = 5
	if ids != nil {
		r.notice(routes.At, "routes", strings.Join(escape.Abridge(ids, most), ", ")+": paths are case-sensitive here, but ASP.NET ignored case; "+
			"set CaseInsensitive in each route: true to keep that, or false to remove this notice")
	}
}

var pathParameter = regexp.MustCompile(`\{[^}]*\}`)
