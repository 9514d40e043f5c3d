package traefik

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"grapevine/agent/migrate/proxydefaults"
	"grapevine/cli/internal/importer"
	"grapevine/cli/internal/importer/source"
	"grapevine/gateway/spec"
)

// pathChange is the combined effect of a router's middlewares on the path. It is either a rewrite, or it removes the
// first matching one of strip and then adds prefix.
type pathChange struct {
	strip   []string // expressions that begin with a slash
	prefix  string
	rewrite *spec.Rewrite
	// stripper is the middleware that strips, or nil. stripped is the prefix if it is the same for all requests.
	stripper *source.Node
	stripped string
	// keepsSlash means that a slash follows prefix even if nothing else is left of the path.
	keepsSlash bool
}

func (p *pathChange) changes() bool { return p.strip != nil || p.prefix != "" || p.rewrite != nil }

// wholePath is the expression of a rewrite that replaces every path.
const wholePath = "^.*$"

// beginsWithAnyText matches expressions whose first match begins where the path does.
var beginsWithAnyText = regexp.MustCompile(`^\(?\.[*+][^|]*$`)

func (c *converter) changePath(r *route, n *source.Node, kind string) {
	p := &r.path
	ok := !p.changes()
	r.requestChanged = true
	switch kind {
	case "addprefix":
		ok = p.addPrefix(importer.EscapePath(n.Get("prefix").Text()))
	case "stripprefix":
		stripPrefix(r, n)
	case "stripprefixregex":
		for _, regex := range source.Texts[string](n.Get("regex")) {
			regex = strings.TrimPrefix(regex, "^")
			t, translated := r.translate(regex)
			// applyTo needs the slash in front, where a translation may have flags.
			if t.Regex != regex && strings.HasPrefix(regex, "/") && !strings.Contains(regex, "|") {
				t, translated = r.translate(regex[1:])
				t.Regex = "/(?:" + t.Regex + ")"
			}
			p.strip = append(p.strip, t.Regex)
			ok = ok && translated && strings.HasPrefix(regex, "/")
		}
		p.stripper = n
	case "replacepath":
		to := "/" + strings.TrimPrefix(importer.EscapePath(n.Get("path").Text()), "/")
		p.strip, p.prefix, p.rewrite, ok = nil, "", &spec.Rewrite{Regex: wholePath, To: importer.Literal(to)}, true
	case "replacepathregex":
		regex := strings.TrimSpace(n.Get("regex").Text())
		t, translated := r.translate(regex)
		p.rewrite = &spec.Rewrite{Regex: spec.Regex(cmp.Or(t.Regex, regex)), To: strings.TrimSpace(n.Get("replacement").Text())}
		ok = ok && translated && (!t.MustBeWhole || beginsWithAnyText.MatchString(regex))
	}
	if strings.HasPrefix(kind, "replace") {
		r.ChangeRequest(n, proxydefaults.HeaderChange{Name: "X-Replaced-Path"})
		c.Note(n, "the backend gets no X-Replaced-Path")
	}
	if !ok {
		r.Deny(n, "the changes of the path can't be converted; write one rewrite for all of them")
	}
}

func stripPrefix(r *route, n *source.Node) {
	n.Get("forceSlash") // a backend always gets a path that begins with a slash
	for _, prefix := range source.Texts[string](n.Get("prefixes")) {
		escaped := importer.EscapePath(prefix)
		always := strings.HasPrefix(r.start, escaped)
		if !strings.HasPrefix(prefix, "/") || !always && !strings.HasPrefix(escaped, r.start) {
			continue // no path of the route has this prefix
		}
		r.path.strip, r.path.stripper = append(r.path.strip, regexp.QuoteMeta(escaped)), n
		if always && len(r.path.strip) == 1 {
			r.path.stripped = prefix
			return
		}
	}
}

// forwardPrefix tells the backend the stripped prefix, unless a headers middleware decides on that header.
func (c *converter) forwardPrefix(r *route) {
	const header = "X-Forwarded-Prefix"
	switch p := &r.path; {
	case p.stripper == nil:
	case r.Changes != nil && r.Changes.Request != nil && r.Changes.Request.Set[header] != "":
	case p.rewrite == nil && p.prefix == "":
		importer.Ensure(&r.Changes).ForwardPrefix = true
	case p.stripped != "": // forwardPrefix can't tell which part of the rewrite is the removal
		r.ChangeRequest(p.stripper, proxydefaults.HeaderChange{Name: header, Value: p.stripped})
	default:
		c.Note(p.stripper, "the backend of route %s gets no %s, because the prefix depends on the request", r.ID, header)
	}
}

// addPrefix returns false if the prefix can't be combined with the earlier changes.
func (p *pathChange) addPrefix(prefix string) bool {
	if prefix = strings.Trim(prefix, "/"); prefix == "" {
		return true
	}
	p.prefix = "/" + prefix + p.prefix
	if p.rewrite != nil {
		return p.rewrite.Regex == wholePath
	}
	// applyTo cuts the leading slash from each expression, which is wrong for one with alternatives.
	return !slices.ContainsFunc(p.strip, func(regex string) bool { return strings.Contains(regex, "|") })
}

func (p *pathChange) applyTo(r *importer.Route) {
	strip, prefix := strings.Join(p.strip, "|"), importer.Literal(p.prefix)
	switch {
	case p.rewrite != nil:
		r.Rewrite = &spec.Rewrite{Regex: p.rewrite.Regex, To: prefix + p.rewrite.To}
	case p.strip == nil:
		r.PathPrefix = spec.Prefix(p.prefix)
	case p.prefix == "":
		r.Rewrite = &spec.Rewrite{Regex: spec.Regex("^(?:" + strip + ")")}
	default:
		// One slash follows the new prefix, even if the old one ends within a segment. No slash follows if nothing is left.
		rest := strings.ReplaceAll("|"+strip, "|/", "|")[1:]
		r.Rewrite = &spec.Rewrite{Regex: spec.Regex("^(?:(?:" + strip + ")$|(?P<slash>/)(?:(?:" + rest + ")/?)?)"), To: prefix + "${slash}"}
		if p.keepsSlash {
			r.Rewrite.To = prefix + "/"
		}
	}
}
