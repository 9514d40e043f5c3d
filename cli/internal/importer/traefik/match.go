package traefik

import (
	"errors"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"grapevine/agent/migrate/proxydefaults"
	"grapevine/cli/internal/importer"
	"grapevine/cli/internal/importer/source"
	"grapevine/gateway/spec"
)

// match converts one alternative of a rule. A matcher that can't be converted is ignored and closes the route. match
// returns false if no request can meet all matchers.
func (r *route) match(rule *source.Node, matchers []matcher) (possible bool) {
	var paths []matcher
	for _, m := range matchers {
		if m.name == "path" || m.name == "pathprefix" || m.name == "pathregexp" {
			paths = append(paths, m)
		} else if err := r.condition(m); err != nil {
			r.Deny(rule, "%v; the route matches more requests than the router", err)
		}
	}
	return r.matchPaths(rule, paths) && !isNone(r.Hosts) && !isNone(r.Methods) && !isNone(r.Clients)
}

// isNone reports whether a result of importer.Intersect matches nothing.
func isNone[T any](list []T) bool { return list != nil && len(list) == 0 }

func (r *route) condition(m matcher) error {
	if m.negated && m.name != "clientip" {
		return fmt.Errorf("the matcher %s can't be negated", m.name)
	}
	switch m.name {
	case "host", "hostheader", "hostregexp":
		return r.matchHosts(m)
	case "method":
		var methods []spec.Method
		for _, arg := range m.args {
			methods = append(methods, spec.Method(strings.ToUpper(arg)))
		}
		r.Methods = importer.Intersect(r.Methods, methods, func(a, b spec.Method) bool { return a == b })
		return nil
	case "clientip":
		return r.matchClients(m)
	case "header", "headers", "headerregexp", "headersregexp":
		return appendPairs(&r.Headers, m)
	case "query", "queryregexp":
		return r.matchQuery(m)
	}
	return fmt.Errorf("the matcher %s is unknown", m.name)
}

// appendPairs appends a condition for each name and value in the arguments of a matcher.
func appendPairs(conditions *[]spec.Match, m matcher) error {
	if len(m.args)%2 != 0 {
		return fmt.Errorf("the matcher %s needs a name and a value", m.name)
	}
	for pair := range slices.Chunk(m.args, 2) {
		condition := spec.Match{Name: pair[0]}
		switch {
		case strings.HasSuffix(m.name, "regexp"):
			condition.Regex = spec.Regex("(?s:.*)(?:" + pair[1] + ")(?s:.*)")
		case pair[1] != "":
			condition.Value = pair[1]
		case m.name == "headers":
			condition.Present = new(true)
		default:
			condition.Regex = "^$"
		}
		*conditions = append(*conditions, condition)
	}
	return nil
}

func (r *route) matchQuery(m matcher) error {
	if len(m.args) == 1 && (!strings.Contains(m.args[0], "=") || r.syntax == "v3") {
		return appendPairs(&r.Query, matcher{name: "query", args: []string{m.args[0], ""}})
	}
	if m.name == "queryregexp" || r.syntax == "v3" || !strings.Contains(m.args[0], "=") {
		return appendPairs(&r.Query, m)
	}
	for _, arg := range m.args { // the syntax v2
		name, value, _ := strings.Cut(arg, "=")
		condition := spec.Match{Name: name, Value: value}
		if value == "" {
			condition.Present = new(true)
		} else if strings.Contains(value, "{") {
			condition = spec.Match{Name: name, Regex: spec.Regex(templateRegex(value, ".*", regexp.QuoteMeta))}
		}
		r.Query = append(r.Query, condition)
	}
	return nil
}

func (r *route) matchClients(m matcher) error {
	ranges, err := parseRanges(m.args)
	if err != nil {
		return err
	}
	if !m.negated {
		r.Clients = importer.Intersect(r.Clients, ranges, proxydefaults.CoversRange)
		return nil
	}
	for _, excluded := range ranges {
		r.Clients = importer.Intersect(r.Clients, outside(excluded.Prefix()), proxydefaults.CoversRange)
	}
	return nil
}

// outside returns the ranges of all addresses that are not in p.
func outside(p netip.Prefix) []spec.CIDR {
	ranges := []spec.CIDR{"::/0"}
	if p.Addr().Is6() {
		ranges[0] = "0.0.0.0/0"
	}
	for bit := range p.Bits() {
		octets := p.Addr().AsSlice()
		octets[bit/8] ^= 0x80 >> (bit % 8)
		sibling, _ := netip.AddrFromSlice(octets)
		ranges = append(ranges, spec.CIDR(netip.PrefixFrom(sibling, bit+1).Masked().String()))
	}
	return ranges
}

func parseRanges(texts []string) ([]spec.CIDR, error) {
	if len(texts) == 0 {
		return nil, errors.New("the list of addresses is empty")
	}
	ranges := make([]spec.CIDR, len(texts))
	for i, text := range texts {
		if p, err := netip.ParsePrefix(text); err == nil {
			text = p.Masked().String() // Traefik accepts 10.1.2.3/8
		}
		if err := ranges[i].UnmarshalText([]byte(text)); err != nil {
			return nil, fmt.Errorf("%q %w", text, err)
		}
	}
	return importer.Unique(ranges), nil
}

// variable matches {name} and {name:regex} in the syntax v2.
var variable = regexp.MustCompile(`\{[A-Za-z_][\w-]*(?::((?:[^{}]|\{[^{}]*\})+))?\}`)

// hasTemplate reports whether a matcher of hosts or paths has a variable of the syntax v2.
func hasTemplate(m matcher) bool {
	return slices.Contains([]string{"hostregexp", "path", "pathprefix"}, m.name) && slices.ContainsFunc(m.args, variable.MatchString)
}

// templateRegex converts a template of the syntax v2. anyValue is the expression for variables that have none, and
// quote converts the text between the variables.
func templateRegex(template, anyValue string, quote func(string) string) string {
	literals := variable.Split(template, -1)
	regex := quote(literals[0])
	for i, v := range variable.FindAllStringSubmatch(template, -1) {
		if v[1] == "" {
			v[1] = anyValue
		}
		regex += "(?:" + v[1] + ")" + quote(literals[i+1])
	}
	return regex
}
