package ingress

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"grapevine/gateway/spec"
	"grapevine/internal/feature/kubernetes/kuberoutes"
	"grapevine/internal/pathregex"
)

// Kinds of paths.
const (
	exact      = "Exact"
	segments   = "Prefix"
	characters = "characters" // ImplementationSpecific: a prefix that may end within a segment
	expression = "expression"
	fallback   = "fallback" // the default backend
)

// path is one path of a rule.
type path struct {
	item       *item
	kind, text string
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
			if i.settings.closesHosts {
				h.closer = i
			}
		}
	}
}

func (i *item) newPath(pathType, text string, to *backend) *path {
	p := &path{item: i, kind: characters, text: text, backend: to}
	switch {
	case pathType == exact:
		p.kind = exact
	case i.settings.regex && (text != "/" || cmp.Or(i.settings.rewrite, "/") != "/"):
		p.kind = expression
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

// served returns the paths that become routes. Of equal paths, that of the oldest Ingress counts.
func (h *host) served() (list []*path) {
	first := map[[2]string]*path{}
	for _, p := range h.paths {
		same := [2]string{p.kind, p.text}
		switch older := first[same]; {
		case p.item.settings.canary != nil:
		case older == nil:
			first[same], list = p, append(list, p)
		case older.item != p.item:
			p.item.warn(reasonIgnored, "%s of host %q is already in the older %s", p, h.name, older.item.ref)
		}
	}
	for _, p := range h.paths {
		if p.item.settings.canary == nil || p.item.closed {
			continue
		}
		if main := mainOf(p, list); main != nil && main.canary == nil {
			main.canary = p
		} else {
			p.item.warn(reasonIgnored, "a canary needs an Ingress with %s of host %q that has no other canary", p, h.name)
		}
	}
	if first[[2]string{segments, ""}] != nil {
		return slices.DeleteFunc(list, func(p *path) bool { return p.kind == fallback })
	}
	// Without a 404, the other paths of this host would reach a wildcard, which may belong to another namespace.
	if h.name != "" && first[[2]string{fallback, ""}] == nil && (len(list) == 0 || h.t.hosts[""] != nil || h.t.covering(h.name) != nil) {
		list = append(list, &path{item: h.items[0], kind: fallback})
	}
	return list
}

// mainOf ignores annotations that change the kind of a path, because a canary need not repeat them.
func mainOf(canary *path, list []*path) *path {
	for _, p := range list {
		sameKind := (p.kind == exact) == (canary.kind == exact) && (p.kind == fallback) == (canary.kind == fallback)
		if sameKind && strings.TrimRight(p.text, "/") == strings.TrimRight(canary.text, "/") {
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
	paths, m := h.served(), matcher{host: h}
	for _, p := range paths {
		m.folds = m.folds || p.kind == expression
		m.ordered = m.folds || m.ordered || p.kind == characters
	}
	for _, p := range paths {
		keys, err := m.open(p)
		if err != nil {
			if !p.item.closed {
				p.item.warn(reasonClosed, "%s of host %q responds with 503: %v", p, h.name, err)
			}
			keys = m.closed(p)
		}
		h.t.emit(keys...)
	}
}

// key returns the key of a path's route. Among expressions, the order of the ids decides.
func (m matcher) key(p *path) string {
	rank := "ing"
	if m.ordered {
		rank = fmt.Sprintf("ing%04d", max(9999-len(p.text), 0))
	}
	return "gateway/routes/" + kuberoutes.ID(rank, p.item.ref.Namespace, p.item.ref.Name, m.name, p.kind, p.text)
}

// match returns a route that only selects the requests of a path.
func (m matcher) match(p *path) (*spec.Route, error) {
	r := &spec.Route{Meta: p.item.meta()}
	r.Labels = map[string]string{kuberoutes.HostOwner: m.owner}
	if m.name != "" {
		r.Hosts = []spec.Host{spec.Host(m.name)}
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
	r.PathRegex, r.CaseInsensitive = spec.Regex(regex), m.folds
	return r, err
}

// regex returns an expression for the whole of a canonical path. It keeps the groups of the user's expression.
func (m matcher) regex(p *path) (string, error) {
	text := regexp.QuoteMeta(p.text)
	if p.kind == expression {
		text = p.text
	} else if p.kind == segments && p.text != "" && !m.folds {
		text += "(?:/|$)"
	}
	if _, err := regexp.Compile(text); err != nil {
		return "", fmt.Errorf("it must be a regular expression in RE2 syntax: %w", err)
	}
	translated, ok := pathregex.Translate("(?:"+text+").*", pathregex.Bytes)
	if !ok {
		return "", errors.New("the expression is too complex, or depends on characters that are escaped in a path")
	}
	return translated.Regex, nil
}

// closed returns a route that responds with 503 to at least the requests of a path. If the path itself is invalid, the
// route has its longest valid beginning, and comes before the other routes of the host that could match.
func (m matcher) closed(p *path) []kuberoutes.Key {
	for wider := *p; ; {
		r, err := m.match(&wider)
		r.Respond = &spec.Respond{Status: http.StatusServiceUnavailable, Body: "This Ingress can't be served. Its events have the reason.\n"}
		if key, fault := p.item.check(m.key(p), r); err == nil && fault == nil {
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
