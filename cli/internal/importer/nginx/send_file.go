package nginx

import (
	"maps"
	"path"
	"slices"
	"strings"

	"grapevine/cli/internal/importer"
	"grapevine/gateway/spec"
)

// internalFiles are the internal locations of a site that serve files.
type internalFiles struct {
	locations   []location
	directories map[spec.Prefix]string
}

// sendFiles lets the backend name the files of the server's internal locations in X-Accel-Redirect.
func (c *converter) sendFiles(r *route) {
	if slices.ContainsFunc(r.at.all("proxy_ignore_headers"), func(d *directive) bool {
		return slices.ContainsFunc(d.args, func(name string) bool { return strings.EqualFold(name, "X-Accel-Redirect") })
	}) {
		r.hideHeader("X-Accel-Redirect")
		return
	}
	if r.site.internal == nil {
		r.site.internal = new(internalFiles)
		for i, l := range r.site.locations {
			if l.all("internal") != nil && !l.addsSlash {
				c.addInternal(r.flow, l, r.site.locations[:i])
			}
		}
	}
	all := r.site.internal
	if all.directories == nil || !r.at.Spend(len(all.directories)*directiveWork) {
		return
	}
	directories := maps.Clone(all.directories)
	for _, l := range all.locations {
		if l.restricts() && l.differsIn(r.at.scope, accessDirectives...) && r.at.Spend(len(directories)) {
			c.Note(l.Node, "its files are not sent after X-Accel-Redirect from a location with other access rules, because a route checks access only once")
			maps.DeleteFunc(directories, func(prefix spec.Prefix, _ string) bool { return strings.HasPrefix(escape(l.text), string(prefix)) })
		}
	}
	if len(directories) == 0 {
		r.hideHeader("X-Accel-Redirect")
		return
	}
	hasOtherHeaders := func(l location) bool { return l.differsIn(r.at.scope, "expires", "add_header") }
	if caching := c.cacheControl(r.flow); caching != "" && slices.ContainsFunc(all.locations, hasOtherHeaders) {
		c.Note(r.at.Node, "files that X-Accel-Redirect names also get Cache-Control: %s, so a private download can become public; "+
			"if the backend sends such files, remove that header from the route", caching)
	}
	r.SendFile = &spec.SendFile{Directories: directories}
}

// addInternal converts an internal location. earlier are the locations that nginx tries before it.
func (c *converter) addInternal(f flow, l location, earlier []location) {
	isForPages := strings.HasSuffix(l.written, "$") && strings.Contains(l.written, `\.htm`)
	if l.kind == exact || isForPages || l.value("proxy_pass_request_body", "on") == "off" { // it is for error_page or auth_request
		return
	}
	f.at, f.rewrite = l, nil
	directory := c.internalDirectory(f)
	var name spec.Prefix
	if directory == "" || name.UnmarshalText([]byte(escape(l.text))) != nil {
		c.Note(l.Node, "X-Accel-Redirect to this location is not converted: sendFile of a route maps only prefixes to directories")
		return
	}
	importer.Put(&f.site.internal.directories, name, directory)
	f.site.internal.locations = append(f.site.internal.locations, l)
	if l.own["add_header"] != nil || l.own["expires"] != nil {
		c.Note(l.Node, "after X-Accel-Redirect, its files have the headers of the route that has forwarded the request")
	}
	l.Spend(len(earlier))
	for _, other := range earlier {
		if other.all("internal") == nil && other.overlaps(l.directive, l.paths) {
			c.Note(other.Node, "it doesn't apply to the files below %s that X-Accel-Redirect names", l.text)
		}
	}
}

// internalDirectory returns the directory of a prefix location that only serves files, or "".
func (c *converter) internalDirectory(f flow) string {
	l := f.at
	if l.kind != prefix || l.pass() != nil || l.all("root") == nil || l.own["return"] != nil || l.unknown != nil {
		return ""
	}
	tried := &files{}
	if d := single(l.own["try_files"]); d != nil {
		tried, _ = c.triedFiles(f, d)
	}
	if tried == nil {
		return ""
	}
	d, single, problem := f.diskOf(tried.moved)
	if single+problem != "" {
		return ""
	}
	return path.Clean(d.file(l.text))
}
