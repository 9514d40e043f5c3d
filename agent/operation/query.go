package operation

import (
	"net/url"
	"slices"
	"strings"
)

// Query contains the known parameters of a request. For a repeated parameter it has the first value.
type Query map[string]string

// ParseQuery rejects unknown parameters, because a misspelled dryRun would write.
func ParseQuery(raw string, params []Param) (Query, error) {
	values, err := url.ParseQuery(raw)
	if err != nil {
		return nil, CodeBadRequest.Errorf("query %q: %v", raw, err)
	}
	q := make(Query, len(values))
	for name, given := range values {
		i := slices.IndexFunc(params, func(p Param) bool { return p.Name == name && !p.Header })
		switch {
		case i < 0:
			return nil, CodeBadRequest.Errorf("query parameter %q: is unknown%s", name, known(params))
		case len(given) > 1 && !params[i].Repeated:
			return nil, CodeBadRequest.Errorf("query parameter %q: is given %d times", name, len(given))
		case params[i].Values != nil && !slices.Contains(params[i].Values, given[0]):
			return nil, CodeBadRequest.Errorf("query parameter %s %q: must be %s", name, given[0],
				strings.Join(params[i].Values, " or "))
		}
		q[name] = given[0]
	}
	for _, p := range params {
		if p.Required && q[p.Name] == "" {
			return nil, CodeBadRequest.Errorf("query parameter %q: is missing", p.Name)
		}
	}
	return q, nil
}

func known(params []Param) string {
	var names []string
	for _, p := range params {
		if !p.Header {
			names = append(names, p.Name)
		}
	}
	if names == nil {
		return "; this path has no parameters"
	}
	return "; known: " + strings.Join(names, ", ")
}

// On returns the value of a switch. Without a value it is on.
func (q Query) On(name string) bool {
	value, given := q[name]
	return given && value != "0" && value != "false"
}
