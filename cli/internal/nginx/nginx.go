// Package nginx converts the configuration of nginx.
//
// nginx first chooses a server, and then one of its locations. Each location becomes a route, and the routes of a server
// together match all paths. So a request never falls through to another server.
package nginx

import (
	"cmp"
	"slices"

	"grapevine/cli/importer"
	"grapevine/cli/importer/source"
	"grapevine/gateway/spec"
)

type converter struct {
	*importer.Builder
	reader    source.Reader
	roots     []*source.Node
	directory string
	includes  int

	http     *scope
	usesTLS  bool
	clusters map[string]*importer.Cluster // by scheme and host of proxy_pass
	policies map[[2]string]spec.Name      // by zone and burst
	routes   []*importer.Route
	ranks    map[*importer.Route][2]int
}

// Convert converts nginx.conf, or files with server blocks. It reads the files that they include, and files of users.
// inputs must not be empty. The error is of type spec.Faults.
func Convert(inputs []spec.Input) (*importer.Result, error) {
	c := &converter{Builder: importer.NewBuilder(), directory: directoryOf(inputs[0].Name), ranks: map[*importer.Route][2]int{}}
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
	servers := c.servers()
	for _, s := range c.sites(servers) {
		c.convertSite(s)
	}
	c.AddRoutes(c.routes, func(a, b *importer.Route) int {
		return cmp.Or(c.ranks[b][0]-c.ranks[a][0], c.ranks[a][1]-c.ranks[b][1])
	})
	certificates := c.certificates(servers)
	result := c.Finish(c.roots...)
	result.Certificates = certificates
	return result, c.reader.Err()
}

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
			if !isHarmless(d.Name) {
				c.Omit(d.Node, "only the block http is converted")
			}
		}
	}
	return content
}
