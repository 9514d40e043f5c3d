// Package importer builds a configuration from the configuration of another gateway. The packages below it convert one product each.
//
// A converted route must not accept a request that the original refused. If a setting that selects or protects requests
// can't be converted, the route is closed: it still matches its requests, but refuses all clients. Leaving the route out
// would not be safe, because a route without protection could then get its requests. See
// docs/design/configuration.md#import.
package importer

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"grapevine/cli/internal/importer/source"
	"grapevine/gateway/spec"
)

// Result is a converted configuration.
type Result struct {
	Values  map[string][]byte // valid JSON by key, such as gateway/routes/shop
	Notices []source.Message  // what was not converted or behaves differently, sorted by file and line
	Closed  []string          // ids of the routes that refuse all clients

	Certificates []spec.CertificateFiles // for the section of that name
	Summary      []string                // lines for the end of the command's output
}

// Builder collects the converted values.
type Builder struct {
	result  Result
	notices map[source.Message]bool
	ids     map[string]int // how often each id was requested, by section and id

	consumers map[string]*spec.Consumer
	changes   map[string]string // the problem of each change of a header that has been checked, or ""
}

// NewBuilder returns an empty Builder.
func NewBuilder() *Builder {
	return &Builder{result: Result{Values: map[string][]byte{}}, notices: map[source.Message]bool{}, ids: map[string]int{
		// A file that has a route with one of these ids is mistaken for the configuration of another product.
		"routes/match": 1, "routes/clusterid": 1, "routes/cluster_id": 1,
	}}
}

// Note adds a notice about a value.
func (b *Builder) Note(n *source.Node, format string, args ...any) {
	b.notices[n.Message(format, args...)] = true
}

// Omit reports that a value and all values below it are not converted. It does nothing if n is nil.
func (b *Builder) Omit(n *source.Node, why string) {
	if n != nil {
		n.Skip()
		b.Note(n, "not converted: %s", why)
	}
}

var notInID = regexp.MustCompile(`[^a-z0-9._-]+`)

// ID returns a valid id that is similar to name, and not yet used in a section.
func (b *Builder) ID(section, name string) string {
	const longest = 55 // leaves room for a number
	base := notInID.ReplaceAllString(strings.ToLower(name), "-")
	base = cmp.Or(strings.Trim(base[:min(len(base), longest)], "._-"), "unnamed")
	id := base
	for b.ids[section+"/"+id] > 0 {
		b.ids[section+"/"+base]++
		id = fmt.Sprintf("%s-%d", base, b.ids[section+"/"+base])
	}
	b.ids[section+"/"+id] = 1
	return id
}

// Add adds a value other than a route, or replaces it. value points to a struct of package spec. Its invalid fields are
// cleared and reported for from. Add returns false if the value is still invalid.
func (b *Builder) Add(section, id string, value any, from *source.Node) bool {
	if p, ok := value.(*spec.Policy); ok {
		b.noteRemoved(from, strings.TrimPrefix(string(p.By), "header:"))
	}
	return b.addValid("gateway/"+section+"/"+id, value, func(f spec.Fault) { b.Note(from, "not converted: %v", f) })
}

// AddRoutes adds all routes. compare returns a negative number if the other gateway tries a before b.
func (b *Builder) AddRoutes(routes []*Route, compare func(a, b *Route) int) {
	const step = 10 // leaves room for routes that are added later
	slices.SortStableFunc(routes, compare)
	b.shareDenied(routes)
	order := 0
	for i, r := range routes {
		if i > 0 && compare(routes[i-1], r) != 0 {
			order += step
		}
		r.Order = order
	}
	for _, r := range routes {
		if !r.From.Spend(0) {
			return
		}
		r.completeUsers()
		r.complete()
		for _, h := range r.Headers {
			b.noteRemoved(r.From, h.Name)
		}
		if !b.addValid("gateway/routes/"+r.ID, &r.Route, r.cleared) {
			r.From.Fail("can't be converted to a valid route")
		}
		r.From.Spend(len(b.result.Values["gateway/routes/"+r.ID]))
		if r.IsClosed() {
			b.result.Closed = append(b.result.Closed, r.ID)
		}
	}
}

// Finish reports the unread values below roots, and returns the result.
func (b *Builder) Finish(roots ...*source.Node) *Result {
	for _, root := range roots {
		for _, m := range root.Remarks() {
			b.notices[m] = true
		}
		for _, n := range root.Unread() {
			b.Note(n, "not converted")
		}
	}
	b.result.Notices = slices.SortedFunc(maps.Keys(b.notices), func(a, b source.Message) int {
		return cmp.Or(cmp.Compare(a.File, b.File), a.Line-b.Line, cmp.Compare(a.Field, b.Field), cmp.Compare(a.Text, b.Text))
	})
	slices.Sort(b.result.Closed)
	return &b.result
}
