package yarp

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"grapevine/cli/internal/importer"
	"grapevine/gateway/spec"
)

// pathChange is the combined effect of the path transforms of a route. The backend gets prefix, followed by either the
// request's path without removed, or the result of rewrite.
type pathChange struct {
	match           template
	prefix, removed string
	rewrite         *spec.Rewrite // replaces the whole path
}

// absolute returns an escaped path that is empty or begins with a slash.
func absolute(path string) string {
	if path == "" {
		return ""
	}
	return "/" + importer.EscapePath(strings.TrimPrefix(path, "/"))
}

func hasSegments(path, prefix string) bool {
	return strings.HasPrefix(strings.ToLower(path)+"/", strings.ToLower(prefix)+"/")
}

// allBeginWith reports whether all paths of the route begin with these segments.
func (p *pathChange) allBeginWith(prefix string) bool {
	literals, _ := p.match.cutLiterals()
	return hasSegments(literals, prefix)
}

func (p *pathChange) addPrefix(prefix string) { p.prefix = strings.TrimRight(prefix, "/") + p.prefix }

func (p *pathChange) removePrefix(prefix string) error {
	switch {
	case hasSegments(p.prefix, prefix):
		p.prefix = p.prefix[len(prefix):]
	case p.prefix != "" && !hasSegments(prefix, p.prefix): // no path begins with the prefix
	case p.prefix == "" && p.rewrite == nil && (p.removed == "" || p.allBeginWith(p.removed+prefix)):
		p.removed += prefix
	default:
		return errors.New("this transform can't be combined with the earlier ones; write one rewrite for all")
	}
	return nil
}

func (p *pathChange) set(path string) {
	*p = pathChange{match: p.match, rewrite: &spec.Rewrite{Regex: "^.*$", To: importer.Literal(path)}}
}

// setPattern replaces the path with a template, whose parameters get their values from the request's path.
func (p *pathChange) setPattern(text string) error {
	pattern, err := parseTemplate(text)
	if err != nil {
		return err
	}
	prefix, rest := pattern.cutLiterals()
	removed, matched := p.match.cutLiterals()
	*p = pathChange{match: p.match, prefix: prefix}
	if len(rest) == 1 && rest[0][0].stars == "**" && len(matched) == 1 && matched[0][0].stars != "" && strings.EqualFold(rest[0][0].name, matched[0][0].name) {
		p.removed = removed
		return nil
	}
	p.rewrite = &spec.Rewrite{Regex: spec.Regex("^" + p.match.regex() + "$")}
	for _, s := range rest {
		to, err := p.replacement(s)
		if err != nil {
			return err
		}
		p.rewrite.To += to
	}
	return nil
}

// replacement returns a segment of a pattern with its slash, and with references to the groups of p.match.regex.
func (p *pathChange) replacement(s segment) (string, error) {
	parameters := p.match.parameters()
	required := len(p.match[:p.match.required()].parameters())
	to := "/"
	for _, wanted := range s {
		i := slices.IndexFunc(parameters, func(p part) bool { return strings.EqualFold(p.name, wanted.name) })
		switch {
		case wanted.name == "":
			to += importer.Literal(wanted.literal)
		case i < 0:
			return "", fmt.Errorf("the route's path has no parameter %q", wanted.name)
		case parameters[i].stars != "" && wanted.stars != "**":
			return "", fmt.Errorf("a rewrite can't escape the slashes in %q as YARP does; write {**%[1]s} to keep them", wanted.name)
		case i < required && !parameters[i].optional:
			to += fmt.Sprintf("${%d}", i+1)
		case i >= required && len(s) == 1 && parameters[i].fallback+wanted.fallback == "":
			to = fmt.Sprintf("${%d}", i+1)
		default:
			return "", fmt.Errorf("a rewrite has no value for the parameter %q if it is absent", wanted.name)
		}
	}
	return to, nil
}

func (p *pathChange) applyTo(r *importer.Route) {
	switch prefix := importer.Literal(p.prefix); {
	case p.rewrite != nil:
		r.Rewrite = &spec.Rewrite{Regex: p.rewrite.Regex, To: cmp.Or(prefix+p.rewrite.To, "/")}
	case p.removed == "", r.Path != "" && p.allBeginWith(p.removed):
		literals, _ := p.match.cutLiterals() // pathRemovePrefix must have the same case as path
		r.PathRemovePrefix, r.PathPrefix = spec.Path(literals[:len(p.removed)]), spec.Prefix(p.prefix)
	default:
		r.Rewrite = &spec.Rewrite{Regex: spec.Regex("^(?:" + regexp.QuoteMeta(p.removed) + "(/|$))?"), To: prefix + "${1}"}
	}
}
