package nginx

import (
	"cmp"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"grapevine/agent/migrate/nginxconf"
	"grapevine/cli/internal/importer"
	"grapevine/gateway/spec"
)

// neverExists matches the names that try_files has only to go on to its last argument.
var neverExists = regexp.MustCompile(`^(/dev/null|/non[-_]?exist[ae]nt|/does[-_]?not[-_]?exist|false|_|)$`)

// tryFiles converts try_files.
func (c *converter) tryFiles(f flow, d *directive) {
	last := f.expand(d.args[len(d.args)-1])
	tried, fixed := c.triedFiles(f, d)
	named, isNamed := f.site.named[last]
	page, _, _ := strings.Cut(strings.TrimSuffix(last, "${is_args}${args}"), "?")
	status, err := strconv.Atoi(strings.TrimPrefix(last, "="))
	switch {
	case f.at.pass() != nil:
		c.protect(f.closed(d, "a route can't forward only the requests for files that exist"), c.proxy)
	case tried == nil && fixed != "":
		c.Note(d.Node, "only the file %s is converted", fixed)
		c.static(c.rewritten(f, d, ".*", fixed, false).stopped(), files{})
	case tried != nil && fixed != "":
		tried.fallback = fixed
		c.static(f, *tried)
	case isNamed:
		c.passOn(f, tried, named)
	case strings.HasPrefix(last, "=") && err == nil && tried == nil:
		c.protect(f, respondWith(status))
	case strings.HasPrefix(last, "=") && err == nil:
		if status != 404 {
			c.Note(d.Node, "requests for missing files receive 404")
		}
		c.static(f, *tried)
	case !strings.HasPrefix(page, "/") || nginxconf.HasVariable(page) || f.rewrite != nil && f.site.find(page).pass() != nil:
		c.static(f.closed(d, "the last argument must be a status, a named location or a fixed path"), files{})
	case tried != nil && f.site.find(page).pass() == nil && f.site.find(page).unknown == nil:
		tried.fallback = page
		if strings.HasSuffix(page, "/") {
			tried.fallback += f.at.value("index", spec.DefaultIndex)
		}
		c.static(f, *tried)
	default:
		first := f
		f = c.rewritten(f, d, ".*", last, false)
		if !strings.Contains(last, "${") {
			c.Note(d.Node, "the backend also receives the request's query; see transforms.query of the route")
		}
		f.first, f.files = &first, tried
		c.locate(f.relocated())
	}
}

// triedFiles converts the arguments of try_files before the last one. tried is nil if none of them has $uri, and fixed
// is the first one without a variable.
func (c *converter) triedFiles(f flow, d *directive) (tried *files, fixed string) {
	for _, written := range d.args[:len(d.args)-1] {
		name := f.expand(written)
		if hosts := f.site.hosts; len(hosts) == 1 && !strings.HasPrefix(string(hosts[0]), "*") {
			name = strings.ReplaceAll(name, "${host}", string(hosts[0]))
		}
		before, after, hasPath := strings.Cut(name, "${uri}")
		moved := move{to: strings.TrimSuffix(before, "/")}
		if from, with, ok := prefixes(cmp.Or(f.at.groups, ".*"), name); ok {
			moved, before, hasPath = move{from, with}, with, true
		}
		index, isDirectory := strings.CutPrefix(after, "/")
		switch {
		case neverExists.MatchString(name) || f.at.all("root") == nil:
		case !nginxconf.HasVariable(name) && strings.HasPrefix(name, "/") && fixed == "" && (tried != nil || !strings.Contains(strings.Join(d.args, " "), "$uri")):
			fixed = name
		case !hasPath || fixed != "" || nginxconf.HasVariable(before+after) || after != "" && !isDirectory || strings.Contains(index, "/") || tried != nil && tried.moved != moved:
			c.Note(d.Node, "not converted: %s; a route looks only for the requested file, or for the index of a directory", written)
		default:
			tried = cmp.Or(tried, &files{from: d, moved: moved})
			tried.directories, tried.index = tried.directories || isDirectory, cmp.Or(tried.index, index)
		}
	}
	return tried, fixed
}

// passOn continues a flow in a named location if the files don't exist. tried may be nil.
func (c *converter) passOn(f flow, tried *files, named location) {
	if f.first != nil {
		f = f.closed(f.at.directive, "a route looks for files only once")
	}
	if tried != nil && tried.directories && tried.index == "" {
		f = c.checkIndex(f)
	}
	if f.at.own["more_set_headers"] != nil || slices.ContainsFunc(f.at.own["add_header"], func(d *directive) bool { return len(d.args) == 3 && tried == nil }) {
		c.Note(f.at.Node, "errors have the headers of the location %s", named.written)
	}
	first := f
	f.first, f.files = &first, tried
	if f.rewrite != nil {
		f.rewrite = new(*f.rewrite)
		f.rewrite.stays = false
	}
	c.enter(f, named)
}

// staticFirst converts the files that a route tries before it forwards a request.
func (c *converter) staticFirst(r *route) {
	first, tried := *r.first, *r.files
	if r.paths.kind == exact && strings.HasSuffix(r.paths.text, "/") && !tried.directories {
		return
	}
	r.StaticFirst = c.place(r, first, tried)
	if r.StaticFirst == nil {
		return
	}
	if caching := c.cacheControl(first); caching != "" && !r.setCacheControl(caching) {
		c.Note(tried.from.Node, "not converted: Cache-Control: %s", caching)
	}
	own, shared := first.at.all("add_header"), r.at.all("add_header")
	r.at.Spend(len(own) * len(shared))
	lacks := func(all []*directive, d *directive) bool {
		return !slices.ContainsFunc(all, func(other *directive) bool { return slices.Equal(other.args[:2], d.args[:2]) })
	}
	for _, d := range own {
		name, value := spec.HeaderName(d.args[0]), spec.HeaderValue(strings.TrimSpace(first.expand(d.args[1])))
		switch {
		case value == "" || first.isCacheControl(d) || !lacks(shared, d):
		case nginxconf.HasVariable(string(value)) || r.StaticFirst.Headers[name] != "" || !isValidStatic(spec.Static{Headers: map[spec.HeaderName]spec.HeaderValue{name: value}}):
			c.Omit(d.Node, "see staticFirst.headers of the route")
		default:
			importer.Put(&r.StaticFirst.Headers, name, value)
		}
	}
	differs := slices.ContainsFunc(shared, func(d *directive) bool { return lacks(own, d) && !strings.Contains(d.args[1], "$upstream_") })
	if differs || c.cacheControl(r.flow) != "" || first.at.own["more_set_headers"] != nil || r.at.own["more_set_headers"] != nil ||
		r.at.differsIn(first.at.scope, "proxy_hide_header", "gzip") {
		c.Note(tried.from.Node, "the files get the headers of the location in line %d, because they share its route", r.at.Line)
	}
}
