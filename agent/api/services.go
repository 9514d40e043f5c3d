package api

import (
	"slices"
	"strings"

	"grapevine/gateway"
	"grapevine/gateway/plan"
	"grapevine/internal/operation"
	"grapevine/kv"
)

// ownServices returns the announced services that the request may see.
func (a *API) ownServices(c *operation.Call) []gateway.ServiceStatus {
	if a.Gateway == nil {
		return nil
	}
	return operation.Only(a.Gateway.Table().Services(), func(s gateway.ServiceStatus) bool { return c.OwnsCluster(s.ID) })
}

// duplicateInstances returns ROUTE/INSTANCE of those that several nodes announce, as far as the request may see them.
func (a *API) duplicateInstances(c *operation.Call) (names []string) {
	store, ok := a.Store.(interface {
		Duplicates(prefix string) map[kv.Key]kv.OwnerID
	})
	if !ok {
		return nil
	}
	for key := range store.Duplicates(instancePrefix) {
		if c.OwnsCluster(plan.IDOf(plan.FleetKey(key))) {
			names = append(names, strings.TrimPrefix(string(key), instancePrefix))
		}
	}
	slices.Sort(names)
	return names
}

func (a *API) serviceAttention(c *operation.Call) (all []Attention) {
	for _, s := range a.ownServices(c) {
		if s.State != plan.ServiceDown && s.State != plan.ServiceHidden {
			continue
		}
		one := Attention{rank: rankOtherRoute, Code: "service_" + string(s.State), Title: "Service " + s.ID + " is " + string(s.State), Cause: s.Why, Command: "agent instances list --route " + s.ID}
		if a.Gateway.Table().StateBehind(s.ID, "") == plan.ServiceDown { // no configured route or destination has taken over
			one.rank = rankFailingRoute
		}
		all = append(all, one)
	}
	return all
}
