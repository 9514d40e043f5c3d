package nginx

import (
	"cmp"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"

	"grapevine/agent/migrate/nginxconf"
	"grapevine/gateway/spec"
	"grapevine/internal/base/xslices"
)

// files says which files a location looks for.
type files struct {
	from        *directive // try_files, or nil
	moved       move       // how try_files changes the path
	directories bool       // a directory is served by its index
	index       string     // the name with which try_files looks for an index itself, or ""
	fallback    string     // the path of the page for missing files, or ""
}

// move replaces the beginning of a path.
type move struct{ from, to string }

// disk maps paths to files: a path without its prefix is below the directory.
type disk struct{ prefix, directory string }

func (d disk) file(name string) string { return d.directory + strings.TrimPrefix(name, d.prefix) }

var fileExtension = regexp.MustCompile(`.\.[a-zA-Z]\w*$`)

// isFile reports whether the directory is one file. If it doesn't exist, the extensions of both names decide.
func (d disk) isFile() bool {
	info, err := os.Stat(d.directory)
	if err == nil {
		return !info.IsDir()
	}
	extension := path.Ext(d.prefix)
	return fileExtension.MatchString(path.Base(d.prefix)) && path.Ext(d.directory) == extension
}

// isDirectory reports whether the name or the disk shows that the directory is no file.
func (d disk) isDirectory() bool {
	info, err := os.Stat(d.directory)
	return strings.HasSuffix(d.directory, "/") || (err == nil && info.IsDir())
}

// before returns the mapping for the paths as they were before a move. ok is false if it leaves the mapped paths.
func (d disk) before(m move) (_ disk, ok bool) {
	if m == (move{}) {
		return d, true
	}
	return disk{m.from, d.file(m.to)}, strings.HasPrefix(m.to, d.prefix)
}

// diskOf converts root or alias, with a rewrite before them. problem is set if that is not possible. single is the only
// file, if all requests receive the same.
func (f flow) diskOf(moved move) (d disk, single, problem string) {
	const notConverted = "for files, only a change of the path's beginning is converted; set static"
	root := f.at.one("root")
	value, owner := f.expand(root.args[0]), f.at.scope
	for owner.own["root"] == nil {
		owner = owner.parent
	}
	from, with, isPrefix := prefixes(cmp.Or(f.at.groups, ".*"), value)
	switch {
	case !path.IsAbs(value) || nginxconf.HasVariable(value) && !(root.Name == "alias" && isPrefix):
		return d, "", "only an absolute path without variables is converted; set static"
	case root.Name == "root":
		d = disk{directory: strings.TrimSuffix(value, "/")}
	case isPrefix:
		d = disk{from, with}
	case strings.HasPrefix(owner.args[0], "~"):
		return d, value, ""
	default:
		d = disk{modifier.FindStringSubmatch(strings.Join(owner.args, " "))[2], value}
	}
	d, ok := d.before(moved)
	if ok && f.rewrite != nil && f.rewrite.result.kind == exact {
		single = d.file(f.rewrite.result.text)
		if strings.HasSuffix(single, "/") {
			single += f.at.value("index", spec.DefaultIndex)
		}
		return d, single, ""
	}
	if ok && f.rewrite != nil {
		from, with, isPrefix = prefixes(f.rewrite.regex, f.rewrite.to)
		d, ok = d.before(move{from, with})
		ok = ok && isPrefix
	}
	if !ok {
		return d, "", notConverted
	}
	return d, "", ""
}

// place returns the fields with which a route finds its files. If wide is set, the directory is the widest possible one.
// ok is false if the paths and the directory don't fit together at a slash.
func (p paths) place(d disk, index string, wide bool) (s *spec.Static, ok bool) {
	hasTemplate, endsWithSlash := p.template() != "", strings.HasSuffix(d.prefix, "/")
	switch {
	case wide:
	case p.kind == exact && strings.HasSuffix(p.text, "/"):
		return &spec.Static{File: path.Join(d.file(p.text), index)}, true
	case p.kind == exact && (path.Ext(d.file(p.text)) != "" || (p.text == d.prefix && !d.isDirectory())):
		return &spec.Static{File: d.file(p.text)}, true
	case p.kind != exact && hasTemplate:
		return &spec.Static{Directory: path.Clean(d.file(p.text))}, p.kind == segments || strings.HasSuffix(d.file(p.text), "/")
	}
	s = &spec.Static{Directory: path.Clean(d.directory + "/"), RemovePrefix: spec.Prefix(strings.TrimSuffix(escape(d.prefix), "/"))}
	if hasTemplate {
		s.RemovePrefix = cmp.Or(s.RemovePrefix, "/")
	}
	return s, d.prefix == "" || endsWithSlash && strings.HasSuffix(d.directory, "/") || !endsWithSlash && strings.HasPrefix(p.text+"/", d.prefix+"/")
}

func respondWith(status int) func(*route) {
	return func(r *route) { r.Respond = &spec.Respond{Status: status} }
}

// static adds the rules that respond with files.
func (c *converter) static(f flow, tried files) {
	if f.at.all("root") == nil {
		c.protect(f, respondWith(404))
		return
	}
	if named, isNamed := f.handlerOf(404); isNamed && f.first == nil && tried.fallback == "" && (tried.from == nil || tried.from.Name == "try_files") {
		tried.from = cmp.Or(tried.from, f.at.directive)
		c.passOn(f, &tried, named)
		return
	}
	if d, single, _ := f.diskOf(tried.moved); single == "" && d.prefix != "" && f.paths.kind == prefix && f.paths.text == d.prefix && !strings.HasSuffix(d.prefix, "/") {
		// For the location /a, nginx maps /ab to a sibling of the directory.
		part := f
		part.paths.kind = segments
		if d.isFile() {
			part.paths.kind = exact
		}
		c.static(part, tried)
		c.protect(f, func(r *route) {
			r.Respond = &spec.Respond{Status: 404}
			r.AllowAnonymous = true // it hides nothing, so the routes before it bypass nothing
		})
		return
	}
	if tried.index == "" && (f.rewrite == nil || f.rewrite.result.kind != exact) {
		f = c.checkIndex(f)
	}
	c.protect(f, func(r *route) { r.Static = c.place(r, r.flow, tried) })
}

// place converts the files of a flow for a route.
func (c *converter) place(r *route, f flow, tried files) *spec.Static {
	root := f.at.one("root")
	d, single, problem := f.diskOf(tried.moved)
	if problem != "" {
		r.Deny(root.Node, "%s", problem)
		return nil
	}
	if single != "" {
		return &spec.Static{File: single}
	}
	index := cmp.Or(tried.index, c.index(r, f))
	lacksDirectories := r.files == nil && tried.from != nil && !tried.directories
	s, ok := r.paths.place(d, index, lacksDirectories && r.paths.kind == exact && strings.HasSuffix(r.paths.text, "/"))
	if tried.fallback != "" {
		page := c.fallback(r, f, tried)
		if s.Directory == "" || !strings.HasPrefix(page, s.Directory+"/") {
			s, ok = r.paths.place(d, index, true)
		}
		below, isBelow := strings.CutPrefix(page, strings.TrimSuffix(s.Directory, "/")+"/")
		if isBelow {
			s.Fallback, s.APIPrefixes = below, []spec.Prefix{}
			s.FallbackForAll = true
		} else if page != "" {
			r.Deny(tried.from.Node, "the fallback must be below the directory of the files; set static")
		}
	}
	if !ok {
		r.Deny(root.Node, "the location and the directory must both end with a slash, or both without one; set static")
	}
	if s.Directory != "" && !f.at.isOn("gzip_static") {
		s.Precompressed = new(false)
	}
	if s.Directory != "" && (index != spec.DefaultIndex || r.files != nil) && (tried.directories || r.files == nil) {
		s.Index = index
	}
	s.NoIndex = s.Directory != "" && lacksDirectories
	if s.Directory != "" && (tried.directories || s.Fallback != "") {
		c.cachePages(r, s, f, tried, index)
	}
	if extension := path.Ext(r.paths.text); s.File != "" && extension != "" && extension != path.Ext(s.File) {
		c.Note(root.Node, "the type follows from the file's extension, not the URL's; set Content-Type in transforms.response.set of the route")
	}
	for _, name := range []string{"default_type", "types"} {
		if d := f.at.own[name]; d != nil && f.at.Name != "server" && !strings.Contains(f.at.written, "acme-challenge") {
			c.Omit(d[0].Node, "the type of a file follows from its extension; set Content-Type in transforms.response.set of the route")
		}
	}
	return s
}

// cachePages sets the Cache-Control of the fallback and of indexes. nginx chooses a location for these files again,
// unless try_files has found them.
func (c *converter) cachePages(r *route, s *spec.Static, f flow, tried files, index string) {
	page := f
	switch {
	case tried.fallback != "":
		page = f.fallbackPage(tried)
	case tried.index == "" && strings.HasPrefix(f.current().text, "/"):
		page.at = f.site.find(strings.TrimSuffix(f.current().text, "/") + "/" + index)
	}
	own, caching := c.cacheControl(f), c.cacheControl(page)
	mayCache := caching != "" && !strings.Contains(caching, "no-")
	if tried.directories && r.paths.kind != exact && own != caching && (own != "" || mayCache) {
		c.Note(f.at.Node, "all indexes have the Cache-Control of the location in line %d: %s", page.at.Line, cmp.Or(caching, "no-cache"))
	}
	switch {
	case caching == "" || caching == "no-cache":
		if strings.Contains(own, "no-store") || strings.Contains(own, "private") { // pages would inherit these
			s.PageCacheControl = "no-cache"
		}
	case isValidStatic(spec.Static{CacheControl: spec.HeaderValue(caching)}):
		s.PageCacheControl = spec.HeaderValue(caching)
	case page.at.scope != f.at.scope: // otherwise the route's transforms have it
		c.Note(page.at.Node, "not converted for an index or a fallback: Cache-Control: %s", caching)
	}
}

// index returns the name of the file for a directory.
func (c *converter) index(r *route, f flow) string {
	all := f.at.all("index")
	if all == nil {
		return spec.DefaultIndex
	}
	name := f.expand(all[0].args[0])
	if len(all) > 1 || len(all[0].args) > 1 {
		c.Note(all[0].Node, "only the first file is converted")
	}
	if nginxconf.HasVariable(name) {
		r.Deny(all[0].Node, "the name of a file can't contain variables")
	}
	return name
}

// checkIndex closes the directories whose index nginx serves from a location with other rules, for example by running it.
func (c *converter) checkIndex(f flow) flow {
	from, name := f.at.directive, spec.DefaultIndex
	if all := f.at.all("index"); all != nil {
		from, name = all[0], all[0].args[0]
	}
	const problem = "nginx serves %s from the location in line %d, which has other rules"
	own := strings.TrimSuffix(f.current().text, "/") + "/"
	if other := f.site.find(own + name); f.current().matches(from, own) {
		if f.servesDifferently(other) {
			return f.closed(from, problem, own+name, other.Line)
		}
		c.noteHeaders(f, other, own+name, f.paths.kind != exact)
	}
	for _, l := range f.site.locations {
		// The text of an expression stands for the directories below it too.
		directory, isIndex := strings.CutSuffix(l.text, name)
		part := f
		part.paths = paths{kind: exact, text: directory}
		if l.kind == expression {
			part.paths.kind = prefix
		}
		if !l.Spend(1) || !isIndex && l.kind != expression || !strings.HasSuffix(directory, "/") || !f.current().matches(from, directory) {
			continue
		}
		other := f.site.find(directory + name)
		switch {
		case f.site.find(directory).scope != f.at.locationScope():
		case !f.servesDifferently(other):
			c.noteHeaders(f, other, directory+name, directory == own && f.paths.kind != exact)
		case f.rewrite != nil || !f.paths.covers(from, part.paths):
			return f.closed(from, problem, directory+name, other.Line)
		default:
			part.closed(from, problem, directory+name, other.Line).add(respondWith(503))
		}
	}
	return f
}

// noteHeaders adds a notice if nginx serves an index or a fallback with the headers of another location. isMain is set for
// the route's first index and its fallback, whose Cache-Control is converted.
func (c *converter) noteHeaders(f flow, other location, file string, isMain bool) {
	differs := other.differsIn(f.at.scope, "add_header", "expires")
	if isMain {
		others := func(s *scope) []*directive {
			return xslices.Without(s.all("add_header"), f.isCacheControl)
		}
		differs = !sameDirectives(others(other.scope), others(f.at.scope))
	}
	if differs || other.differsIn(f.at.scope, "more_set_headers", "gzip") {
		c.Note(f.at.Node, "unless %s is requested by its name, it may have the headers of this location, not those of line %d", file, other.Line)
	}
}

// servesDifferently reports whether another location would do more with a file than the flow's own.
func (f flow) servesDifferently(other location) bool {
	return other.scope != f.at.locationScope() &&
		(other.pass() != nil || other.restrictsMoreThan(f.at.scope) || other.script() != nil || other.differsIn(f.at.scope, "root"))
}

// fallbackPage returns the flow in the location that serves the fallback.
func (f flow) fallbackPage(tried files) flow {
	if !slices.Contains(tried.from.args[:len(tried.from.args)-1], tried.fallback) { // nginx then chooses a location for it
		f.at, f.rewrite = f.site.find(tried.fallback), nil
	}
	return f
}

// fallback returns the file for the last path of try_files, or "" if the route is closed.
func (c *converter) fallback(r *route, f flow, tried files) string {
	page := f.fallbackPage(tried)
	if page.at.scope != f.at.scope && (page.at.restrictsMoreThan(f.at.scope) || page.at.script() != nil || page.at.all("root") == nil) {
		r.Deny(tried.from.Node, "nginx serves %s from the location in line %d, which has other rules", tried.fallback, page.at.Line)
		return ""
	}
	c.noteHeaders(f, page.at, tried.fallback, true)
	page.rewrite = nil
	d, single, problem := page.diskOf(move{})
	if problem != "" {
		r.Deny(tried.from.Node, "%s", problem)
		return ""
	}
	return path.Clean(cmp.Or(single, d.file(tried.fallback)))
}
