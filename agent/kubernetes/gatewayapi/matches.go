package gatewayapi

import (
	"cmp"
	"fmt"
	"net/url"
	"regexp/syntax"
	"slices"
	"strings"

	"grapevine/gateway/spec"
)

// selection returns the fields of a route that select the requests of a match. Order lacks the part for the hostname.
// prefix is "" unless the match is of the type PathPrefix.
func (m *match) selection() (s spec.Route, prefix spec.Path, err error) {
	var rank int
	switch value := cmp.Or(m.Path.Value, "/"); {
	case m.Method.grpc != nil:
		rank, err = m.Method.grpc.selectPath(&s)
	case m.Path.Type == "Exact":
		s.Path, s.ExactPath, rank = spec.Path(literalPath(value)), true, exactRank
	case m.Path.Type == "RegularExpression":
		s.PathRegex, s.ExactPath, rank = spec.Regex(value), true, regexRank
	case m.Path.Type == "PathPrefix" || m.Path.Type == "":
		segments := strings.TrimSuffix(literalPath(value), "/")
		s.Path, prefix, rank = spec.Path(segments+"/{**rest}"), spec.Path(cmp.Or(segments, "/")), prefixRank(strings.Count(segments, "/"))
	default:
		err = fmt.Errorf("the type of path %s is not supported", m.Path.Type)
	}
	if m.Method.http != "" {
		s.Methods = []spec.Method{spec.Method(m.Method.http)}
	}
	var headersErr, queryErr error
	s.Headers, headersErr = conditionsOf(m.Headers, strings.EqualFold)
	s.Query, queryErr = conditionsOf(m.QueryParams, func(a, b string) bool { return a == b })
	s.Order = matchOrder(rank, s.Methods != nil, len(s.Headers))
	return s, prefix, cmp.Or(err, headersErr, queryErr)
}

// withoutAnchors removes ^ and $ from the expression for a gRPC name, because they would never match within a path.
var withoutAnchors = strings.NewReplacer("[^", "[^", `\^`, `\^`, `\$`, `\$`, "^", "", "$", "")

// selectPath sets the path of a gRPC method, and returns its rank.
func (m *grpcMethod) selectPath(s *spec.Route) (rank int, err error) {
	service, method := url.PathEscape(m.Service), url.PathEscape(m.Method)
	switch {
	case m.Type == "RegularExpression":
		for _, part := range []string{m.Service, m.Method} {
			if _, err := syntax.Parse(part, syntax.Perl); err != nil {
				return 0, err
			}
			s.PathRegex += spec.Regex("/(?:" + withoutAnchors.Replace(cmp.Or(part, "[^/]+")) + ")")
		}
		s.ExactPath, rank = true, regexRank
	case m.Type != "Exact" && m.Type != "":
		err = fmt.Errorf("the type of method %s is not supported", m.Type)
	case service != "" && method != "":
		s.Path, s.ExactPath, rank = spec.Path("/"+service+"/"+method), true, exactRank
	case service != "": // has precedence over a method
		s.Path, rank = spec.Path("/"+service+"/{method}"), prefixRank(2)
	case method != "":
		s.Path, rank = spec.Path("/{service}/"+method), prefixRank(1)
	default:
		s.Path, rank = "/{**rest}", prefixRank(0)
	}
	return rank, err
}

// conditionsOf translates conditions on headers or on the query. Only the first one for a name counts.
func conditionsOf(list []namedValue, sameName func(a, b string) bool) (all []spec.Match, _ error) {
	for _, c := range list {
		switch {
		case slices.ContainsFunc(all, func(m spec.Match) bool { return sameName(m.Name, c.Name) }):
		case c.Type == "Exact" || c.Type == "":
			all = append(all, spec.Match{Name: c.Name, Value: c.Value})
		case c.Type == "RegularExpression":
			all = append(all, spec.Match{Name: c.Name, Regex: spec.Regex(c.Value)})
		default:
			return nil, fmt.Errorf("the type of condition %s is not supported", c.Type)
		}
	}
	return all, nil
}

// literalPath returns a path that begins with a slash, and has no parameter, query or fragment. It keeps escapes.
func literalPath(path string) string {
	b := []byte("/")
	for _, c := range []byte(strings.TrimPrefix(path, "/")) {
		if c <= ' ' || c > '~' || strings.IndexByte("\"#<>?[\\]^`{|}", c) >= 0 {
			b = fmt.Appendf(b, "%%%02X", c)
		} else {
			b = append(b, c)
		}
	}
	return string(b)
}
