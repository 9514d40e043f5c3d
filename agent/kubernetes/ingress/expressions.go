package ingress

import (
	"regexp"
	"slices"
	"strings"
)

// applyRegex makes all paths of the host expressions if one Ingress asks for that, as ingress-nginx does. There, even
// Exact is then a prefix. Here it is only if the Ingress restricts access.
func (h *host) applyRegex() {
	asking := map[*item]bool{}
	var restricted []*path
	for _, p := range h.paths {
		if p.asksForRegex() {
			asking[p.item] = true
		}
		if p.restricts() && p.item.settings.canary == nil {
			restricted = append(restricted, p)
		}
	}
	h.usesRegex = len(asking) > 0
	for _, p := range h.paths {
		p.yields = h.usesRegex && !asking[p.item] && !p.restricts() && slices.ContainsFunc(restricted, p.mayTakeFrom)
		switch {
		case !h.usesRegex || p.kind == fallback:
		case p.kind == exact && !p.restricts():
			p.kind = anchored
		case p.written != "/" || p.kind == exact:
			if !asking[p.item] {
				p.pattern = h.borrowedPattern(p)
			}
			p.kind, p.text = expression, p.written
		}
	}
}

func (p *path) asksForRegex() bool {
	s := &p.item.settings
	rewrites := s.rewrite != "" && s.rewrite != p.written
	return s.canary == nil && p.kind != fallback && (s.regex || rewrites)
}

func (p *path) restricts() bool { return p.item.settings.restricts() || p.item.closed != "" }

// borrowedPattern returns the pattern of a path that is an expression only because of another Ingress, or "" for its text. That
// Ingress must neither close the path, nor move requests from an Ingress that restricts access to one that doesn't.
func (h *host) borrowedPattern(p *path) string {
	literal := p.literalPattern()
	_, err := regexp.Compile(p.written)
	switch {
	case err != nil:
		p.item.ignore("%s of host %q is taken literally: another Ingress makes it a regular expression, but it is none in RE2 syntax", p, h.name)
		return literal
	case p.restricts() && literal != p.written:
		return p.written + "|" + literal
	case !p.yields:
		return ""
	}
	if hasOperators(p.written) {
		p.item.ignore("%s of host %q is taken literally, because it could take requests from an Ingress that restricts access; set use-regex to allow that", p, h.name)
	}
	return literal
}

// literalPattern returns an expression for a path that is taken literally. A restricted path gets the wider of its two
// meanings, and an open path the narrower.
func (p *path) literalPattern() string {
	if p.kind == segments && p.restricts() == strings.HasSuffix(p.written, "/") {
		return regexp.QuoteMeta(p.text) + "(?:/|$)"
	}
	return regexp.QuoteMeta(p.written)
}

// hasOperators ignores dots, which are usually meant literally.
func hasOperators(text string) bool { return strings.ContainsAny(text, `\+*?()|[]{}^$`) }

// mayTakeFrom reports whether p, as an expression, is tried before another path and may match some of its requests.
func (p *path) mayTakeFrom(other *path) bool {
	if p.isExact { // it is tried first, and can only differ in case
		return strings.HasPrefix(strings.ToLower(p.written), strings.TrimRight(fixedBeginning(other.written), "/"))
	}
	if len(other.written) > len(p.written) || other.written == p.written {
		return false
	}
	own, others := fixedBeginning(p.written), fixedBeginning(other.written)
	return strings.HasPrefix(own, others) || strings.HasPrefix(others, own)
}

// fixedBeginning returns a text in lower case with which all matches of an expression begin.
func fixedBeginning(text string) string {
	if strings.Contains(text, "|") { // an alternative may begin anywhere
		return ""
	}
	if end := strings.IndexAny(text, `\.+*?()[]{}^$`); end >= 0 {
		text = text[:max(end-1, 0)] // the operator may make the character before it optional
	}
	return strings.ToLower(text)
}
