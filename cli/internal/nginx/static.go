package nginx

import (
	"cmp"
	"path"
	"regexp"
	"slices"
	"strings"

	"grapevine/cli/importer"
	"grapevine/gateway/spec"
)

// static converts root, alias, index and try_files.
func (c *converter) static(r *route) {
	d := r.at.one("root")
	switch {
	case d == nil:
		r.Respond = &spec.Respond{Status: 404}
		return
	case hasVariable(d.args[0]) || !path.IsAbs(d.args[0]):
		r.Close(d.Node, "only an absolute path without variables is converted; set static")
		return
	case d.Name == "root":
		r.Static = &spec.Static{Directory: d.args[0]}
	case r.at.own["root"] != nil && r.at.kind == exact && r.at.own["try_files"] == nil:
		r.Static = &spec.Static{File: d.args[0]}
		return
	case r.at.own["root"] != nil && r.at.kind == prefix && r.at.only == strings.TrimSuffix(r.at.text, "/")+"/":
		r.Static = &spec.Static{}
		c.index(r)
		r.Static = &spec.Static{File: path.Join(d.args[0], cmp.Or(r.Static.Index, spec.DefaultIndex))}
		return
	case r.at.own["root"] != nil && r.at.template() != "":
		r.Static = &spec.Static{Directory: d.args[0]}
		r.Path, r.PathRegex = r.at.template(), ""
		if !strings.HasSuffix(r.at.text, "/") { // the template doesn't match /ab for the location /a
			c.newRoute(r.site, r.at).Respond = &spec.Respond{Status: 404}
		}
	default:
		r.Close(d.Node, "an alias is not converted for a regular expression or a nested location; set static")
		return
	}
	if r.at.value("gzip_static", "off") == "off" {
		r.Static.Precompressed = new(false)
	}
	c.index(r)
	if files := single(r.at.own["try_files"]); files != nil {
		c.tryFiles(r, files, d)
	}
}

var anchoredDirectory = regexp.MustCompile(`^\^(/[\w/-]*/)`)

func (c *converter) index(r *route) {
	from, name := r.at.directive, spec.DefaultIndex
	if all := r.at.all("index"); all != nil {
		from, name = all[0], all[0].args[0]
		if r.Static.Index = name; len(all) > 1 || len(from.args) > 1 {
			c.Note(from.Node, "only the first file is converted")
		}
		if hasVariable(name) {
			r.Close(from.Node, "the name of a file can't contain variables")
		}
	}
	// nginx serves the index of a directory from the location that matches the file.
	directories := []string{"/"}
	if r.at.kind != expression {
		directories[0] = strings.TrimSuffix(r.at.text, "/") + "/"
	}
	whole := slices.Clone(directories) // these stand for the directories below them too
	for _, l := range r.site.locations {
		if l.Spend(len(l.text)) && l.kind != expression && strings.HasSuffix(l.text, "/"+name) {
			directories = append(directories, strings.TrimSuffix(l.text, name))
		} else if m := anchoredDirectory.FindStringSubmatch(l.text); m != nil {
			directories, whole = append(directories, m[1]), append(whole, m[1])
		}
	}
	for _, directory := range importer.Unique(directories) {
		if r.site.find(directory).scope != r.at.scope || !r.servesDifferently(directory+name) {
			continue
		}
		closed := r
		if r.at.only == "" && directory != "/" && !slices.Contains(whole, directory) {
			at := r.at
			at.only = strings.TrimSuffix(directory, "/")
			closed = c.newRoute(r.site, at)
			c.ranks[closed.Route], c.ranks[r.Route] = c.ranks[r.Route], c.ranks[closed.Route]
		}
		closed.checkRedirect(from, directory+name)
	}
}

func (c *converter) tryFiles(r *route, d, root *directive) {
	files, last := d.args[:len(d.args)-1], d.args[len(d.args)-1]
	usual := []string{"$uri", "$uri/", "$uri/" + cmp.Or(r.Static.Index, spec.DefaultIndex)}
	if last == "=404" && len(files) > 1 && !hasVariable(files[len(files)-1]) {
		files, last = files[:len(files)-1], files[len(files)-1]
	}
	base := "/"
	if root.Name == "alias" {
		base = strings.TrimSuffix(r.at.text, "/") + "/"
	}
	switch fallback, below := strings.CutPrefix(last, base); {
	case files[0] != "$uri", slices.ContainsFunc(files, func(file string) bool { return !slices.Contains(usual, file) }):
		r.Close(d.Node, "only $uri and $uri/ are converted as files to try; set static")
	case last == "=404":
	case !below || strings.ContainsAny(last, "$?"):
		r.Close(d.Node, "the last argument must be =404 or a file; a route either responds with files or forwards requests")
	default:
		r.Static.Fallback = fallback
		r.checkRedirect(d, last)
		c.Note(d.Node, "only page views of browsers receive the fallback; see docs/guides/web.md#static-files")
	}
}

// checkRedirect closes the route if nginx would serve a file in another way than the route, for example by running it.
func (r *route) checkRedirect(from *directive, file string) {
	if r.servesDifferently(file) {
		r.Close(from.Node, "nginx serves %s from the location in line %d, which has other rules", file, r.site.find(file).Line)
	}
}

func (r *route) servesDifferently(file string) bool {
	other := r.site.find(file)
	return other.scope != r.at.scope && (other.own["proxy_pass"] != nil || r.at.lacksRulesOf(other) || r.at.differsIn(other, "root"))
}
