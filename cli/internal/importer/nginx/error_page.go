package nginx

import (
	"cmp"
	"net/http"
	"path"
	"slices"
	"strconv"
	"strings"

	"grapevine/agent/migrate/nginxconf"
	"grapevine/gateway/spec"
)

// errorPage is a parsed error_page.
type errorPage struct {
	*directive
	statuses []string
	changes  bool // the response has another status
	target   string
}

func (f flow) errorPages() (all []errorPage) {
	for _, d := range f.at.all("error_page") {
		p := errorPage{directive: d, statuses: d.args[:len(d.args)-1], target: d.args[len(d.args)-1]}
		if last := len(p.statuses) - 1; strings.HasPrefix(p.statuses[last], "=") {
			p.changes = len(p.statuses) != 2 || p.statuses[last] != "="+p.statuses[0]
			p.statuses = p.statuses[:last]
		}
		all = append(all, p)
	}
	return all
}

// handlerOf returns the named location that forwards the requests which end with a status, as in error_page 404 = @app.
func (f flow) handlerOf(status int) (l location, ok bool) {
	for _, p := range f.errorPages() {
		if slices.Contains(p.statuses, strconv.Itoa(status)) {
			l, ok = f.site.named[p.target]
			return l, ok && p.args[len(p.args)-2] == "=" && l.pass() != nil
		}
	}
	return l, false
}

// fail adds the rule for requests that end with an error of nginx itself.
func (c *converter) fail(f flow, status int) {
	if named, ok := f.handlerOf(status); ok && f.first == nil && status != 403 {
		first := f
		first.at.scope = named.scope // a return comes before the access checks
		f.first = &first
		c.enter(f, named)
		return
	}
	f.add(func(r *route) {
		r.Respond = &spec.Respond{Status: status}
		c.errorPages(r)
	})
}

// errorPages converts the directives error_page that name a file.
func (c *converter) errorPages(r *route) {
	pages := map[spec.StatusClass]spec.ErrorPage{}
	for _, p := range r.flow.errorPages() {
		if r.ForwardAuth != nil && slices.Equal(p.statuses, []string{"401"}) && r.signIn(p.target) {
			continue
		}
		if _, isHandler := r.handlerOf(404); isHandler && slices.Equal(p.statuses, []string{"404"}) && !r.at.isOn("proxy_intercept_errors") {
			continue
		}
		file := r.fileOf(r.expand(p.target))
		if p.changes || file == "" {
			c.Omit(p.Node, "errorPages of a route has only HTML files, and keeps the status")
			continue
		}
		for _, status := range p.statuses {
			if code, _ := strconv.Atoi(status); code < 400 || http.StatusText(code) == "" {
				c.Note(p.Node, "not converted: the gateway has no error with the status %s", status)
			} else if _, has := pages[spec.StatusClass(status)]; !has {
				pages[spec.StatusClass(status)] = spec.ErrorPage{File: file}
			}
		}
	}
	intercepts := r.forwards() && r.at.isOn(strings.TrimSuffix(r.at.pass().Name, "pass")+"intercept_errors")
	if r.forwards() {
		c.addOutagePage(r, pages, intercepts)
	}
	switch {
	case r.Respond != nil:
		if page, has := pages[spec.StatusClass(strconv.Itoa(r.Respond.Status))]; has {
			c.Note(r.at.all("error_page")[0].Node, "routes with a fixed response of status %d don't send %s", r.Respond.Status, page.File)
		}
	case len(pages) > 0:
		r.ErrorPages = &spec.ErrorPages{Pages: pages, ForAll: true, Backends: intercepts}
	}
}

// addOutagePage uses the page for 502 for 503 too, because that is the gateway's status while no backend can be reached.
// It doesn't if the route intercepts errors, because the page would then replace a backend's own 503.
func (c *converter) addOutagePage(r *route, pages map[spec.StatusClass]spec.ErrorPage, intercepts bool) {
	page, has := pages["502"]
	if !has || pages["503"] == page {
		return
	}
	if _, taken := pages["503"]; taken || intercepts {
		c.Note(r.at.all("error_page")[0].Node, "while no backend can be reached, clients get 503 and not %s; to send it, make it the page for 503 too", page.File)
		return
	}
	pages["503"] = page
}

// fileOf returns the HTML file that the server has for a path, or "".
func (f flow) fileOf(target string) string {
	if !strings.HasPrefix(target, "/") || nginxconf.HasVariable(target) || !strings.HasPrefix(path.Ext(target), ".htm") {
		return ""
	}
	own := f.at.scope
	f.at, f.rewrite = f.site.find(target), nil
	if f.at.pass() != nil || f.at.all("root") == nil || f.at.script() != nil || f.at.restricts() && f.at.differsIn(own, accessDirectives...) {
		return ""
	}
	d, single, problem := f.diskOf(move{})
	if problem != "" {
		return ""
	}
	return path.Clean(cmp.Or(single, d.file(target)))
}
