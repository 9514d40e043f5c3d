package gateway

import (
	"fmt"
	"strings"

	"grapevine/gateway/credentials"
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
)

func (g *Gateway) credentialsFeature() feature {
	g.credentials = credentials.NewChecker()
	return feature{
		install: func(t *Table) {
			changed := map[string]*spec.Consumer{}
			for c := range t.plan.Since(g.live) {
				if strings.HasPrefix(c.Key, plan.ConsumerPrefix) {
					changed[plan.IDOf(c.Key)] = t.plan.ConsumerOf(c.Key, c.Now)
				}
			}
			g.credentials.Change(changed)
		},
		lint: func(t *Table) (found []spec.Fault) {
			for name, consumer := range t.plan.Consumers() {
				found = append(found, t.lintConsumer(plan.ConsumerPrefix+name, consumer)...)
			}
			return found
		},
		lintValue: lintOf((*Table).lintConsumer),
	}
}

// FileConsumer returns the consumer that the configuration files define, or nil. A key in the store replaces it.
func (t *Table) FileConsumer(name string) *spec.Consumer { return t.plan.Static.Consumers[name] }

// lintConsumer finds ids in the consumer's list of routes that match no route.
func (t *Table) lintConsumer(key string, c *spec.Consumer) (found []spec.Fault) {
	for i, pattern := range c.Routes {
		matches := false
		for route := range t.plan.Verdicts.Under(plan.RoutePrefix + strings.TrimSuffix(string(pattern), "*")) {
			matches = pattern.Matches(plan.IDOf(route))
			break // an equal id would be the first
		}
		if !matches {
			found = append(found, spec.Fault{Key: key, Field: fmt.Sprintf("routes[%d]", i), Value: string(pattern), Problem: "matches no existing route"})
		}
	}
	return found
}
