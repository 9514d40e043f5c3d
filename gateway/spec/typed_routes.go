package spec

import (
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"grapevine/gateway/spec/syntax"
)

// This file converts routes with the fields Type and TranslatesTo, which the Stella Ops router uses in its
// appsettings.json. These routes have no ids. The first route that matches a request is used.

// typedRoute is a route of the Stella Ops router during its conversion. order is negative. The first route in the
// list has the lowest order, so that the gateway tries it first.
type typedRoute struct {
	*fileReader
	order    int
	at       syntax.Position
	path, to string       // values of the fields Path and TranslatesTo
	out      *syntax.Tree // the converted route; nil if there is none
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
func (r *fileReader) convertType(item *syntax.Tree, index, n int) *syntax.Tree {
	convert := routeTypes[fold(fieldText(item, "Type"))]
	if convert == nil || fieldText(item, "RouteId") != "" {
		return item
	}
	t := &typedRoute{r, index - n, item.At, fieldText(item, "Path"), fieldText(item, "TranslatesTo"), &syntax.Tree{Kind: syntax.Dict, At: item.At}}
	if isRegex, _ := strconv.ParseBool(fieldText(item, "IsRegex")); isRegex {
		t.refuse("IsRegex", "write a route with pathRegex and rewrite")
		return nil
	}
	forwards := !strings.HasPrefix(fold(fieldText(item, "Type")), "static")
	for _, e := range item.Entries {
		switch name := fold(e.Name); {
		case slices.Contains([]string{"type", "path", "translatesto", "isregex"}, name):
		case name == "headers":
			t.headers(e)
		case name == "defaulttimeout" && forwards:
			t.out.Entries = append(t.out.Entries, syntax.Entry{Name: "timeout", At: e.At, Value: e.Value})
		case name == "preserveauthheaders" && forwards:
			t.out.Entries = append(t.out.Entries, syntax.Entry{Name: "forwardAuthorization", At: e.At, Value: e.Value})
		case name == "defaulttimeout" || name == "preserveauthheaders": // these options have no effect on routes with files
		default:
			t.out.Entries = append(t.out.Entries, e) // if the field is unknown, it is reported later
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

// fieldText returns the text of a scalar field, or "".
func fieldText(t *syntax.Tree, name string) string {
	if value := findIn(t, name); value != t {
		return value.Text
	}
	return ""
}

func (t *typedRoute) set(path, value string) {
	steps := strings.Split(path, ".")
	putAt(t.out, steps, syntax.Entry{Name: steps[len(steps)-1], At: t.at, Value: textAt(value, t.at)})
}

// refuse reports a fault, and removes the route from the result.
func (t *typedRoute) refuse(field, problem string) {
	t.fault(t.at, "routes", "%s: %s", field, problem)
	t.out = nil
}

const spaFallback = "x-spa-fallback"

func (t *typedRoute) headers(headers syntax.Entry) {
	for _, e := range headers.Value.Entries {
		if strings.EqualFold(e.Name, spaFallback) {
			t.set("static.fallback", DefaultIndex)
			continue
		}
		putAt(t.out, []string{"transforms", "request", "set", e.Name}, syntax.Entry{Name: e.Name, At: e.At, Value: e.Value})
	}
}

// first sets the order of the route, so that the gateway tries the routes in the order of the list. A route with the
// fallback page of an application gets no order, so that the gateway tries it last.
func (t *typedRoute) first() {
	t.out.Entries = append(t.out.Entries, syntax.Entry{Name: "order", At: t.at, Value: &syntax.Tree{Kind: syntax.Number, Text: strconv.Itoa(t.order), At: t.at}})
}

func (t *typedRoute) file() {
	t.first()
	t.set("path", t.path)
	t.set("static.file", t.to)
}

func (t *typedRoute) files() {
	if fieldText(t.out, "static.fallback") == "" {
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
	backends := &syntax.Tree{Kind: syntax.List, At: t.at, Items: []*syntax.Tree{textAt(scheme+"://"+to.Host, t.at)}}
	t.out.Entries = append(t.out.Entries, syntax.Entry{Name: "backends", At: t.at, Value: backends})
	if path != "" {
		t.set("pathRemovePrefix", path)
	}
	if prefix := strings.TrimSuffix(to.Path, "/"); prefix != "" {
		t.set("pathPrefix", prefix)
	}
}

func (t *typedRoute) errorPage(status string) {
	if t.sections["config"] == nil {
		t.sections["config"] = &syntax.Tree{Kind: syntax.Dict, At: t.at}
	}
	putAt(t.sections["config"], []string{"errorPages", "pages", status}, syntax.Entry{Name: status, At: t.at, Value: textAt(t.to, t.at)})
	t.out = nil
}
