package spec

import (
	"bytes"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"

	"grapevine/gateway/spec/syntax"
	"grapevine/internal/base/xslices"
)

type foreign struct {
	name   string // name of the format in the message
	page   string // the anchor in docs/guides/migrate.md that the message links to
	fields []string
	within []string // one of the fields must contain one of these names; nil if the contents of the fields don't matter
}

// foreignTrees are formats of other products, which are recognized by their fields. This product has no such
// fields in the same place. The first match applies: Kong has services too, like Consul.
var foreignTrees = []foreign{
	{"YARP's configuration", "#yarp", []string{"ReverseProxy"}, nil},
	{"Ocelot's configuration", "#ocelot", []string{"GlobalConfiguration", "ReRoutes"}, nil},
	{"Ocelot's configuration", "#ocelot", []string{"Routes"}, []string{"UpstreamPathTemplate", "DownstreamPathTemplate"}},
	{"the content of YARP's ReverseProxy", "#yarp", []string{"Routes"}, []string{"Match", "ClusterId"}},
	{"Traefik's static configuration", "#traefik", []string{"entryPoints", "certificatesResolvers", "providers"}, nil},
	{"Traefik's dynamic configuration", "#traefik", []string{"http", "tcp", "udp"}, []string{"routers", "services", "middlewares"}},
	{"Caddy's JSON", "#caddy", []string{"apps"}, nil},
	{"Kong's configuration", "#kong", []string{"_format_version"}, nil},
	{"a Kubernetes manifest", "", []string{"apiVersion"}, nil},
	{"Consul's definition of a service", "#consul", []string{"service", "services"}, []string{"name", "tags", "check", "checks"}},
}

// foreignTexts are formats that are neither YAML nor JSON. The first match applies.
var foreignTexts = []struct {
	name, page string
	form       *regexp.Regexp
}{
	{"Kong's configuration", "#kong", regexp.MustCompile(`(?m)^_format_version:`)}, // with decK's templates
	{"Traefik's configuration in TOML", "#traefik", regexp.MustCompile(`(?m)^\s*\[+(http|tcp|udp)\.(routers|services|middlewares)\b|^\s*\[(entryPoints|providers|certificatesResolvers)\b`)},
	{"TOML", "#toml", regexp.MustCompile(`(?m)^\s*\[+[A-Za-z_][\w."-]*\]+\s*(#.*)?$`)},
	{"nginx's configuration", "#nginx", regexp.MustCompile(`(?m)^\s*(server|http|events|upstream\s+\S+|location\s+[^{}]+)\s*\{[^}]*;`)},
	{"a Caddyfile", "#caddy", regexp.MustCompile(`(?m)^\s*(reverse_proxy|handle|handle_path|route|file_server|php_fastcgi|respond|redir|encode|import)(\s+\S.*)?$`)},
}

// foreignTree returns an error message if t is another product's configuration, or "".
func foreignTree(t *syntax.Tree) string {
	for _, f := range foreignTrees {
		if slices.ContainsFunc(t.Entries, f.has) {
			return wrongForm(f.name, f.page)
		}
	}
	return ""
}

func (f foreign) has(e syntax.Entry) bool {
	if !containsFolded(f.fields, e.Name) {
		return false
	}
	return f.within == nil || e.Value.HasBelow(func(inner syntax.Entry) bool { return containsFolded(f.within, inner.Name) })
}

func containsFolded(names []string, name string) bool {
	return slices.ContainsFunc(names, func(n string) bool { return fold(n) == fold(name) })
}

// foreignText returns an error message if data is in another known format that is neither YAML nor JSON, or "".
func foreignText(name string, data []byte) string {
	const enough = 64 << 10 // the beginning of a file is enough to recognize its format
	data = bytes.ReplaceAll(xslices.First(data, enough), []byte("\r"), nil)
	for _, f := range foreignTexts {
		if f.form.Match(data) {
			return wrongForm(f.name, f.page)
		}
	}
	if filepath.Base(name) == "Caddyfile" {
		return wrongForm("a Caddyfile", "#caddy")
	}
	if filepath.Ext(name) == ".toml" {
		return wrongForm("TOML", "#toml")
	}
	return ""
}

// importable has the values of --from for the products that agent config import converts, by their page.
var importable = map[string]string{"#yarp": "yarp", "#traefik": "traefik", "#nginx": "nginx"}

func wrongForm(name, page string) string {
	problem := fmt.Sprintf("this is %s; docs/guides/migrate.md%s shows what to write instead", name, page)
	if product := importable[page]; product != "" {
		problem += "; to convert the routes, run agent config import --from " + product + " FILE"
	}
	return problem
}
