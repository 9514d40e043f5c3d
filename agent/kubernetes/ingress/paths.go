package ingress

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"grapevine/agent/kubernetes/kuberoutes"
	"grapevine/gateway/routing/pathregex"
	"grapevine/gateway/spec"
	"grapevine/internal/base/escape"
)

// Kinds of paths.
const (
	exact      = "Exact"
	segments   = "Prefix"
	characters = "characters" // ImplementationSpecific: a prefix that may end within a segment
	expression = "expression"
	anchored   = "anchored" // Exact, among expressions
	fallback   = "fallback" // the default backend
)

// path is one path of a rule.
type path struct {
	item       *item
	kind, text string
	written    string   // as in the rule
	pattern    string   // replaces the text of an expression, unless it is ""
	yields     bool     // it is taken literally and with its case, so that it takes no requests from a restricted path
	tie        int      // the number of paths of its length that are tried before it
	isExact    bool     // by its pathType
	backend    *backend // nil: respond with 404
	canary     *path
}

func (i *item) addPaths() {
	count := 0
	for _, rule := range i.Spec.Rules {
		for _, p := range rule.HTTP.Paths {
			count++
			if count == maxPaths+1 {
				i.close("it has more than %d paths; split it", maxPaths)
			}
			if h := i.host(rule.Host); h != nil && count > maxPaths {
				h.closer = i // another path could take the requests of this one
			} else if h != nil {
				h.paths = append(h.paths, i.newPath(p.PathType, cmp.Or(p.Path, "/"), &p.Backend))
			}
		}
	}
	for _, name := range i.hostNames() {
		if h := i.host(name); h != nil {
			if i.Spec.DefaultBackend != nil {
				h.paths = append(h.paths, &path{item: i, kind: fallback, backend: i.Spec.DefaultBackend})
			}
			if i.settings.closesHosts && h.owner == i.ref.Namespace {
				h.closer = i
			}
			h.adopt(i)
		}
	}
}

// adopt takes the annotations of an Ingress that are for the whole host. Only its owner can set them.
func (h *host) adopt(i *item) {
	s := &i.settings
	switch {
	case s.canary != nil || s.serverSnippet == nil && s.appRoot == "" && s.clients == nil:
	case h.owner != i.ref.Namespace && s.serverSnippet == nil && s.clients == nil:
		i.ignore("app-root is not used, because host %q belongs to another namespace", h.name)
	case h.owner != i.ref.Namespace:
		i.close("server-snippet and auth-tls-secret apply to all paths of host %q, which belongs to another namespace", h.name)
	case s.serverSnippet != nil && h.snippet != nil && h.snippet.text != s.serverSnippet.text:
		i.close("an older Ingress has another server-snippet for host %q; join them", h.name)
	case s.clients != nil && h.clients != nil && !reflect.DeepEqual(h.clients.settings, s.clients.settings):
		i.close("an older Ingress has other auth-tls annotations for host %q; give them the same", h.name)
	default:
		h.snippet, h.appRoot, h.clients = cmp.Or(h.snippet, s.serverSnippet), cmp.Or(h.appRoot, s.appRoot), cmp.Or(h.clients, s.clients)
	}
}

func (i *item) newPath(pathType, text string, to *backend) *path {
	p := &path{item: i, kind: characters, text: text, written: text, backend: to}
	switch {
	case pathType == exact:
		p.kind, p.isExact = exact, true
	case pathType == segments || strings.HasSuffix(text, "/"):
		p.kind, p.text = segments, strings.TrimRight(text, "/")
	}
	return p
}

func (p *path) String() string {
	if p.kind == fallback {
		return "the default backend"
	}
	return fmt.Sprintf("path %.200q", cmp.Or(p.text, "/"))
}

// served returns the paths that become routes. Of equal paths, the path of the oldest Ingress counts.
func (h *host) served() (list []*path) {
	first := map[[2]string]*path{}
	for _, p := range h.paths {
		same := [2]string{p.kind, p.text}
		if p.isExact {
			same[0] = exact
		}
		switch older := first[same]; {
		case p.item.settings.canary != nil:
		case older == nil:
			first[same], list = p, append(list, p)
		case older.item != p.item:
			p.item.ignore("%s of host %q is already in the older %s", p, h.name, older.item.ref)
		}
	}
	for _, p := range h.paths {
		if p.item.settings.canary == nil || p.item.closed != "" {
			continue
		}
		if main := mainOf(p, list); main != nil && main.canary == nil {
			main.canary = p
		} else {
			p.item.ignore("a canary needs an Ingress with %s of host %q that has no other canary", p, h.name)
		}
	}
	if first[[2]string{segments, ""}] != nil {
		return slices.DeleteFunc(list, func(p *path) bool { return p.kind == fallback })
	}
	if first[[2]string{fallback, ""}] == nil && h.needsFallback(len(list)) {
		list = append(list, &path{item: h.items[0], kind: fallback})
	}
	return list
}

// needsFallback reports whether the host needs a route for the requests that none of its paths matches.
func (h *host) needsFallback(paths int) bool {
	if h.t.GatewayHosts[h.name] != "" && h.restricts() {
		h.items[0].ignore("the routes of Gateways get no requests for host %q, because they would bypass its auth-tls or server-snippet", h.name)
		return true
	}
	// Without a 404, the other paths of this host would reach a wildcard, which may belong to another namespace.
	return h.name != "" && h.t.GatewayHosts[h.name] == "" &&
		(paths == 0 || h.t.hosts[""] != nil || h.t.covering(h.name) != nil || h.snippet != nil || h.appRoot != "")
}

// mainOf ignores annotations that change the kind of a path, because a canary need not repeat them.
func mainOf(canary *path, list []*path) *path {
	for _, p := range list {
		if p.isExact == canary.isExact && (p.kind == fallback) == (canary.kind == fallback) && strings.TrimRight(p.text, "/") == strings.TrimRight(canary.text, "/") {
			return p
		}
	}
	return nil
}

// matcher selects the requests of the paths of one host.
type matcher struct {
	*host
	// ordered means that the paths are tried from the longest to the shortest, as by ingress-nginx. They are then all
	// expressions, because templates would come first. If one is an expression of the user, case is ignored.
	ordered, folds bool
}

func (h *host) addRoutes() {
	if len(h.items) == 0 || h.main != nil && h.paths == nil { // it is a Gateway's, or an alias
		return
	}
	m := matcher{host: h, folds: h.usesRegex}
	paths := h.served()
	m.ordered = m.folds || slices.ContainsFunc(paths, func(p *path) bool { return p.kind == characters })
	breakTies(paths)
	for _, p := range paths {
		keys, err := m.open(p)
		if err != nil {
			if p.item.closed == "" {
				p.item.warn(ReasonClosed, "%s of host %q responds with 503: %v", p, h.name, err)
			}
			keys = m.closed(p, err)
		}
		h.t.emit(keys...)
	}
}

// breakTies orders the paths of equal length: Exact first, and then backwards through the alphabet, as ingress-nginx does.
func breakTies(paths []*path) {
	isLater := func(p *path) string { return fmt.Sprint(p.kind == fallback, !p.isExact) }
	earlier := map[int]int{}
	for _, p := range slices.SortedStableFunc(slices.Values(paths), func(a, b *path) int {
		return cmp.Or(cmp.Compare(isLater(a), isLater(b)), cmp.Compare(b.text, a.text))
	}) {
		p.tie = earlier[len(p.text)]
		earlier[len(p.text)]++
	}
}

// key returns the key of a path's route. Among expressions, the order of the ids decides.
func (m matcher) key(p *path) string {
	rank := "ing"
	if m.ordered {
		rank = fmt.Sprintf("ing%04d", max(9999-len(p.text), 0))
	}
	if m.ordered && p.tie > 0 {
		rank += fmt.Sprintf("t%05d", p.tie)
	}
	return "gateway/routes/" + kuberoutes.ID(rank, p.item.ref.Namespace, p.item.ref.Name, m.name, p.kind, p.text)
}

// match returns a route that only selects the requests of a path.
func (m matcher) match(p *path) (*spec.Route, error) {
	r := &spec.Route{Meta: p.item.meta()}
	r.Labels = map[string]string{kuberoutes.HostOwner: m.owner}
	if m.name != "" {
		r.Hosts, r.ServeProbePaths = append([]spec.Host{spec.Host(m.name)}, m.aliases...), p.kind != fallback
	}
	literal := (&url.URL{Path: p.text}).EscapedPath()
	switch {
	case p.kind == exact:
		r.Path, r.ExactPath = spec.Path(literal), true
		return r, nil
	case !m.ordered:
		r.Path = spec.Path(literal + "/{**rest}")
		return r, nil
	}
	regex, err := m.regex(p)
	r.PathRegex, r.CaseInsensitive, r.ExactPath = spec.Regex(regex), m.folds && !p.yields, p.kind == anchored
	return r, err
}

// regex returns an expression for the whole of a canonical path. It keeps the groups of the user's expression.
func (m matcher) regex(p *path) (string, error) {
	text := regexp.QuoteMeta(p.text)
	if p.kind == expression {
		text = cmp.Or(p.pattern, p.text)
	} else if p.kind == segments && p.text != "" && !m.folds {
		text += "(?:/|$)"
	}
	end := ".*"
	if p.kind == anchored {
		end = ""
	}
	if _, err := regexp.Compile(text); err != nil {
		return "", fmt.Errorf("it must be a regular expression in RE2 syntax: %w", err)
	}
	translated, ok := pathregex.Translate("(?:"+text+")"+end, pathregex.Bytes)
	if !ok {
		return "", errors.New("the expression is too complex, or depends on characters that are escaped in a path")
	}
	return translated.Regex, nil
}

// closed returns a route that responds with 503 to at least the requests of a path. If the path itself is invalid, the
// route has its longest valid beginning, and comes before the other routes of the host that could match.
func (m matcher) closed(p *path, reason error) []kuberoutes.Key {
	for wider := *p; ; {
		r, err := m.match(&wider)
		r.Labels[kuberoutes.Closed], r.Description = "true", escape.Cut(escape.Line(reason.Error()), 500)
		r.Respond = &spec.Respond{Status: http.StatusServiceUnavailable, Body: "This Ingress can't be served. Its events have the reason.\n"}
		if key, fault := m.t.check(p.item.ref, m.key(p), r); err == nil && fault == nil {
			if wider.kind != p.kind {
				p.item.warn(ReasonClosed, "%s is invalid, so the host %q may respond with 503 below %.200q also for other Ingresses", p, m.name, wider.text+"/")
			}
			return []kuberoutes.Key{key}
		}
		if wider.kind == fallback {
			return nil // it has no path, and its host is valid
		}
		end := strings.IndexAny(wider.text, `\.+*?()|[]{}^$`)
		if end < 0 || wider.kind != expression {
			end = len(wider.text)
		} else if strings.Contains(strings.ReplaceAll(wider.text, "(/|$)", ""), "|") { // an alternative may begin anywhere
			end = 0
		}
		wider.kind, wider.text = segments, wider.text[:max(strings.LastIndexByte(wider.text[:end], '/'), 0)]
		if wider.text == "" {
			wider.kind = fallback
		}
	}
}
