// Package nginx converts the configuration of nginx.
//
// nginx first chooses a server, and then one of its locations, whose directives may pass a request on to other
// locations. The converter follows these steps for sets of requests (see flow). Each set that arrives at a response
// becomes a rule, and the rules of a server together match all paths. So a request never falls through to another server.
// See docs/design/configuration.md#import.
package nginx

import (
	"cmp"
	"slices"
	"strings"

	"grapevine/agent/migrate/nginxconf"
	"grapevine/cli/internal/importer"
	"grapevine/cli/internal/importer/source"
	"grapevine/gateway/spec"
)

type converter struct {
	*importer.Builder
	reader    source.Reader
	roots     []*source.Node
	directory string
	includes  int

	http      *scope
	upstreams map[string]*directive // by name in lower case
	zones     map[string]*directive // by the directive and the zone's name, see zone
	constants map[string]string     // the variables of maps that have one result

	clusters map[string]*backend     // by their settings
	policies map[[3]string]spec.Name // by zone, key and burst
	bursts   map[string]string       // of the first use of each zone
	files    map[string]string       // the contents of the files that directives name

	authorityFiles map[string]spec.TLSRef

	notedForwardedFor bool
}

// Convert converts nginx.conf, or files with server blocks. It reads the files that they include, files of users, and
// the files of certificate authorities. inputs must not be empty. The error is of type spec.Faults.
func Convert(inputs []spec.Input) (*importer.Result, error) {
	c := &converter{Builder: importer.NewBuilder(), directory: directoryOf(inputs[0].Name)}
	var content []*directive
	for _, input := range inputs {
		content = append(content, c.httpContent(c.parse(input, nil))...)
	}
	c.http = c.newScope(&directive{Node: c.roots[0], block: content}, nil)
	if c.reader.Err() == nil && c.http.own["server"] == nil {
		for _, d := range c.http.own["include"] {
			d.Fail("%s", d.missing)
		}
		c.roots[0].Fail("has no server block: give nginx.conf, or the files of its sites")
	}
	if err := c.reader.Err(); err != nil {
		return nil, err
	}
	c.indexDefinitions()
	servers := c.servers()
	listeners := c.listeners(servers)
	sites := c.sites(listeners)
	for _, s := range sites {
		c.convertSite(s)
	}
	c.addRoutes(sites)
	c.addListeners(listeners)
	certificates := c.certificates(listeners)
	result := c.Finish(c.roots...)
	result.Certificates = certificates
	return result, c.reader.Err()
}

// indexDefinitions collects the blocks and zones to which other directives refer by name.
func (c *converter) indexDefinitions() {
	for _, d := range c.http.own["upstream"] {
		importer.Put(&c.upstreams, strings.ToLower(d.args[0]), d)
		c.ID("routes", d.args[0]) // a route with backends must not have the id of a cluster
	}
	for _, kind := range []string{"limit_req_zone", "limit_conn_zone", "proxy_cache_path"} {
		for _, d := range c.http.own[kind] {
			name, _, _ := strings.Cut(cmp.Or(d.parameter("zone"), d.parameter("keys_zone")), ":")
			importer.Put(&c.zones, kind+" "+name, d)
		}
	}
	for _, d := range c.http.own["map"] {
		if value, ok := c.constantOf(d); ok {
			importer.Put(&c.constants, strings.ToLower(strings.TrimPrefix(d.args[1], "$")), value)
		}
	}
}

// zone returns the directive that defines a zone, or nil.
func (c *converter) zone(kind, name string) *directive { return c.zones[kind+" "+name] }

// httpContent returns the content of the block http. A file without that block is such content itself.
func (c *converter) httpContent(file []*directive) (content []*directive) {
	if !slices.ContainsFunc(file, func(d *directive) bool { return d.Name == "http" }) {
		return file
	}
	for _, d := range file {
		switch d.Name {
		case "http":
			content = append(content, d.block...)
		case "stream", "mail":
			c.Omit(d.Node, "the gateway forwards only HTTP")
		case "include":
			c.Omit(d.Node, d.missing)
		case "user", "pid", "events", "daemon", "master_process", "load_module", "pcre_jit", "env":
		default:
			if !nginxconf.IsHarmless(d.Name) {
				c.Omit(d.Node, "only the block http is converted")
			}
		}
	}
	return content
}
