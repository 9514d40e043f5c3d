package api

import (
	"net/url"
	"slices"
	"strings"
)

// query contains the known parameters of a request. For a repeated parameter it has the first value.
type query map[string]string

// parseQuery rejects unknown parameters, because a misspelled dryRun would write.
func parseQuery(raw string, params []param) (query, error) {
	values, err := url.ParseQuery(raw)
	if err != nil {
		return nil, codeBadRequest.errorf("query %q: %v", raw, err)
	}
	q := make(query, len(values))
	for name, given := range values {
		i := slices.IndexFunc(params, func(p param) bool { return p.name == name && !p.header })
		switch {
		case i < 0:
			return nil, codeBadRequest.errorf("query parameter %q: is unknown%s", name, known(params))
		case len(given) > 1 && !params[i].repeated:
			return nil, codeBadRequest.errorf("query parameter %q: is given %d times", name, len(given))
		case params[i].values != nil && !slices.Contains(params[i].values, given[0]):
			return nil, codeBadRequest.errorf("query parameter %s %q: must be %s", name, given[0],
				strings.Join(params[i].values, " or "))
		}
		q[name] = given[0]
	}
	for _, p := range params {
		if p.required && q[p.name] == "" {
			return nil, codeBadRequest.errorf("query parameter %q: is missing", p.name)
		}
	}
	return q, nil
}

func known(params []param) string {
	var names []string
	for _, p := range params {
		if !p.header {
			names = append(names, p.name)
		}
	}
	if names == nil {
		return "; this path has no parameters"
	}
	return "; known: " + strings.Join(names, ", ")
}

// on returns the value of a switch. Without a value it is on.
func (q query) on(name string) bool {
	value, given := q[name]
	return given && value != "0" && value != "false"
}
