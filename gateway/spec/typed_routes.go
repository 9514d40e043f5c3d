package spec

import (
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
)

// This file converts routes with the fields Type and TranslatesTo, which the Stella Ops router uses in its
// appsettings.json. These routes have no ids. The first route that matches a request is used.

// typedRoute is a route of the Stella Ops router during its conversion. order is negative. The first route in the
// list has the lowest order, so that the gateway tries it first.
type typedRoute struct {
	*fileReader
	order    int
	at       place
	path, to string // values of the fields Path and TranslatesTo
	out      *tree  // the converted route; nil if there is none
}

var routeTypes = map[string]func(*typedRoute){
	"staticfiles":     (*typedRoute).files,
	"staticfile":      (*typedRoute).file,
	"reverseproxy":    (*typedRoute).proxy,
	"websocket":       (*typedRoute).proxy,
	"notfoundpage":    func(t *typedRoute) { t.errorPage("404") },
	"servererrorpage": func(t *typedRoute) { t.errorPage("5xx") },
	"microservice": func(t *typedRoute) {
		t.refuse("Type", "Microservice needs no route: the services announce their paths, see docs/guides/announce.md")
	},
}

// convertType converts a route if its Type is known, and returns other routes unchanged. index is the position of the
// route in a list of n routes. The result is nil if the route is invalid, or if it becomes an error page instead of a
// route.
func (r *fileReader) convertType(item *tree, index, n int) *tree {
	convert := routeTypes[fold(item.field("Type"))]
	if convert == nil || item.field("RouteId") != "" {
		return item
	}
	t := &typedRoute{r, index - n, item.at, item.field("Path"), item.field("TranslatesTo"), &tree{kind: dict, at: item.at}}
	if isRegex, _ := strconv.ParseBool(item.field("IsRegex")); isRegex {
		t.refuse("IsRegex", "write a route with pathRegex and rewrite")
		return nil
	}
	forwards := !strings.HasPrefix(fold(item.field("Type")), "static")
	for _, e := range item.entries {
		switch name := fold(e.name); {
		case slices.Contains([]string{"type", "path", "translatesto", "isregex"}, name):
		case name == "headers":
			t.headers(e)
		case name == "defaulttimeout" && forwards:
			t.out.entries = append(t.out.entries, entry{"timeout", e.at, e.value})
		case name == "preserveauthheaders" && forwards:
			t.out.entries = append(t.out.entries, entry{"forwardAuthorization", e.at, e.value})
		case name == "defaulttimeout" || name == "preserveauthheaders": // these options have no effect on routes with files
		default:
			t.out.entries = append(t.out.entries, e) // if the field is unknown, it is reported later
		}
	}
	if convert(t); t.out == nil {
		return nil
	}
	if t.path == "" {
		t.refuse("Path", "is missing")
		return nil
	}
	t.set("routeId", fmt.Sprintf("route%d", index+1))
	return t.out
}

// field returns the text of a scalar field, or "".
func (t *tree) field(name string) string {
	if value := t.find(name); value != t {
		return value.text
	}
	return ""
}

func (t *typedRoute) set(path, value string) {
	steps := strings.Split(path, ".")
	t.out.putAt(steps, entry{steps[len(steps)-1], t.at, textAt(value, t.at)})
}

// refuse reports a fault, and removes the route from the result.
func (t *typedRoute) refuse(field, problem string) {
	t.fault(t.at, "routes", "%s: %s", field, problem)
	t.out = nil
}

const spaFallback = "x-spa-fallback"

func (t *typedRoute) headers(headers entry) {
	for _, e := range headers.value.entries {
		if strings.EqualFold(e.name, spaFallback) {
			t.set("static.fallback", DefaultIndex)
			continue
		}
		t.out.putAt([]string{"transforms", "request", "set", e.name}, entry{e.name, e.at, e.value})
	}
}

// first sets the order of the route, so that the gateway tries the routes in the order of the list. A route with the
// fallback page of an application gets no order, so that the gateway tries it last.
func (t *typedRoute) first() {
	t.out.entries = append(t.out.entries, entry{"order", t.at, &tree{kind: number, text: strconv.Itoa(t.order), at: t.at}})
}

func (t *typedRoute) file() {
	t.first()
	t.set("path", t.path)
	t.set("static.file", t.to)
}

func (t *typedRoute) files() {
	if t.out.field("static.fallback") == "" {
		t.first()
	}
	t.set("path", strings.TrimSuffix(t.path, "/")+"/{**file}")
	t.set("static.directory", t.to)
}

func (t *typedRoute) proxy() {
	to, err := url.Parse(t.to)
	if err != nil || to.Host == "" {
		t.refuse("TranslatesTo", "must be the URL of a service")
		return
	}
	t.first()
	path, scheme := strings.TrimSuffix(t.path, "/"), strings.Replace(to.Scheme, "ws", "http", 1)
	t.set("path", path+"/{**rest}")
	backends := &tree{kind: list, at: t.at, items: []*tree{textAt(scheme+"://"+to.Host, t.at)}}
	t.out.entries = append(t.out.entries, entry{"backends", t.at, backends})
	if path != "" {
		t.set("pathRemovePrefix", path)
	}
	if prefix := strings.TrimSuffix(to.Path, "/"); prefix != "" {
		t.set("pathPrefix", prefix)
	}
}

func (t *typedRoute) errorPage(status string) {
	if t.sections["config"] == nil {
		t.sections["config"] = &tree{kind: dict, at: t.at}
	}
	t.sections["config"].putAt([]string{"errorPages", "pages", status}, entry{status, t.at, textAt(t.to, t.at)})
	t.out = nil
}
