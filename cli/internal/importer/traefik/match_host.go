package traefik

import (
	"fmt"
	"regexp"
	"regexp/syntax"
	"slices"
	"strings"

	"grapevine/cli/internal/importer"
	"grapevine/gateway/spec"
)

// matchHosts converts Host and HostRegexp. If it returns an error, the route has more hosts than the matcher.
func (r *route) matchHosts(m matcher) (err error) {
	var hosts []spec.Host
	for _, arg := range m.args {
		names, exact := []string{arg}, true
		switch {
		case m.name != "hostregexp":
			if strings.HasPrefix(arg, "*.") {
				r.oneLabel = append(r.oneLabel, hostOf(arg))
			}
		case r.syntax == "v2", r.syntax == "" && variable.MatchString(arg):
			names, exact = hostsOf("^" + templateRegex(arg, "[^.]+", regexp.QuoteMeta) + "$")
		default:
			names, exact = hostsOf(arg)
		}
		if !exact {
			err = fmt.Errorf("the hosts `%s` are neither a list of names nor all names below a domain", arg)
		}
		hosts = append(hosts, hostsNamed(names)...)
	}
	if !slices.Contains(hosts, "*") {
		r.Hosts = importer.Intersect(r.Hosts, hosts, importer.CoversHost)
	}
	return err
}

func hostOf(name string) spec.Host { return spec.Host(strings.ToLower(strings.TrimSuffix(name, "."))) }

// isTooDeep reports whether a wildcard covers host in a route, but not in Traefik's Host or in a certificate.
func isTooDeep(wildcard, host spec.Host) bool {
	return importer.CoversHost(wildcard, host) && strings.Count(string(host), ".") > strings.Count(string(wildcard), ".")
}

// matchesDeeper reports whether Traefik gives the router some name that is too deep for a wildcard.
func (r *route) matchesDeeper(wildcard spec.Host) bool {
	return r.Hosts == nil || slices.ContainsFunc(r.Hosts, func(host spec.Host) bool {
		return isTooDeep(wildcard, host) || (importer.CoversHost(host, wildcard) && !slices.Contains(r.oneLabel, host))
	})
}

// checkWildcards reports the names that only the route's wildcards match. It closes the route if it would take such a
// name from a protected router.
func (c *converter) checkWildcards(r *route) {
	for _, wildcard := range r.oneLabel {
		rule := r.From.Get("rule")
		c.Note(rule, "%s also matches names with further labels, such as a.b%s", wildcard, wildcard[1:])
		for _, other := range c.routes {
			if !rule.Spend(1 + len(other.Hosts)) {
				return
			}
			sharesPaths := strings.HasPrefix(r.start, other.start) || strings.HasPrefix(other.start, r.start)
			if other.From != r.From && other.priority <= r.priority && other.IsProtected() && sharesPaths && other.matchesDeeper(wildcard) {
				r.Deny(rule, "%s would take requests of the protected router %s; give that router a higher priority", wildcard, other.From.Name)
			}
		}
	}
}

// hostsOf returns hosts that include all names that an expression matches. * stands for any host. exact is true if
// they include no other names.
func hostsOf(regex string) (hosts []string, exact bool) {
	re, err := syntax.Parse(regex, syntax.Perl)
	if err != nil {
		return []string{"*"}, false
	}
	parts, begins, ends := withoutAnchors(re)
	last := len(parts) - 1
	switch names := textsOf(&syntax.Regexp{Op: syntax.OpConcat, Sub: parts}); {
	case begins && ends && names != nil:
		return names, true
	case last == 0 && isAnyText(parts[0]):
		return []string{"*"}, true
	case ends && last >= 0 && parts[last].Op == syntax.OpLiteral:
		if label, domain, ok := strings.Cut(string(parts[last].Rune), "."); ok {
			return []string{"*." + domain}, label == "" && (last == 0 || last == 1 && isAnyText(parts[0]))
		}
	}
	return []string{"*"}, false
}

// withoutAnchors returns the consecutive parts of an expression, and whether ^ and $ surround them.
func withoutAnchors(re *syntax.Regexp) (parts []*syntax.Regexp, begins, ends bool) {
	if re.Op != syntax.OpConcat {
		return []*syntax.Regexp{re}, false, false
	}
	parts = re.Sub
	if begins = parts[0].Op == syntax.OpBeginText; begins {
		parts = parts[1:]
	}
	if ends = parts[len(parts)-1].Op == syntax.OpEndText; ends {
		parts = parts[:len(parts)-1]
	}
	return parts, begins, ends
}

func isAnyText(re *syntax.Regexp) bool {
	if re.Op == syntax.OpCapture {
		return isAnyText(re.Sub[0])
	}
	return (re.Op == syntax.OpStar || re.Op == syntax.OpPlus) && re.Sub[0].Op == syntax.OpAnyCharNotNL
}

// maxTexts is the largest number of names that an expression is expanded to.
const maxTexts = 64

// textsOf returns all texts that an expression matches, or nil if there are more than maxTexts.
func textsOf(re *syntax.Regexp) (texts []string) {
	switch re.Op {
	case syntax.OpLiteral, syntax.OpEmptyMatch:
		return []string{string(re.Rune)}
	case syntax.OpCharClass:
		for span := range slices.Chunk(re.Rune, 2) {
			for r := span[0]; r <= span[1]; r++ {
				if texts = append(texts, string(r)); len(texts) > maxTexts {
					return nil
				}
			}
		}
	case syntax.OpConcat, syntax.OpQuest:
		texts = []string{""}
	case syntax.OpAlternate, syntax.OpCapture:
	default:
		return nil
	}
	for _, sub := range re.Sub {
		more := textsOf(sub)
		if re.Op == syntax.OpConcat {
			texts = concatenations(texts, more)
		} else {
			texts = append(texts, more...)
		}
		if more == nil || len(texts) > maxTexts {
			return nil
		}
	}
	return texts
}

func concatenations(heads, tails []string) (texts []string) {
	for _, head := range heads {
		for _, tail := range tails {
			texts = append(texts, head+tail)
		}
	}
	return texts
}
