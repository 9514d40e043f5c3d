package routing

import (
	"fmt"
	"slices"

	"grapevine/gateway/exchange"
)

// evaluateQuery checks the conditions on the query. It is an error if servers may differ about their parameters.
func (c *Conditions) evaluateQuery(raw []byte) conditionResult {
	if len(c.Query) == 0 {
		return conditionResult{}
	}
	query, err := exchange.ParseQueryFor(raw, c.uses)
	if err != nil {
		return conditionResult{failed: queryFailed, err: ambiguity{err, ErrAmbiguousQuery}}
	}
	for i := range c.Query {
		switch matches, clear := c.Query[i].matchesParameter(query); {
		case !clear:
			return conditionResult{failed: queryFailed, index: i, err: ambiguity{
				fmt.Errorf("query: parameter %q occurs more than once, with different results", c.Query[i].Name), ErrAmbiguousQuery,
			}}
		case !matches:
			return conditionResult{failed: queryFailed, index: i}
		}
	}
	return conditionResult{}
}

// matchesParameter reports whether the condition holds. clear is false if the result differs between occurrences
// of the parameter, since a server may use the first or the last one.
func (c *Condition) matchesParameter(query exchange.Query) (matches, clear bool) {
	present := false
	for value := range query.Values(c.Name) {
		if now := c.Present == nil && c.matchesValue([]byte(value)); present && now != matches {
			return false, false
		} else {
			matches, present = now, true
		}
	}
	if c.Present != nil {
		return present == *c.Present, true
	}
	return matches, true
}

func (c *Conditions) explainQuery(index int, raw []byte) string {
	query, err := exchange.ParseQueryFor(raw, c.uses)
	if err != nil {
		return err.Error()
	}
	for value := range query.Values(c.Query[index].Name) {
		return c.Query[index].explain("parameter", []byte(value), true)
	}
	return c.Query[index].explain("parameter", nil, false)
}

func (c *Conditions) uses(p exchange.Parameter) bool {
	return slices.ContainsFunc(c.Query, func(own Condition) bool { return p.Named(own.Name) })
}
