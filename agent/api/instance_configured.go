package api

import (
	"fmt"
	"slices"
	"strings"

	"grapevine/agent/operation"
	"grapevine/gateway/plan"
	"grapevine/kv"
)

// checkNotConfigured returns an error if a request about an instance names a configured destination. The error says how to give it
// the status.
func (a *API) checkNotConfigured(c *operation.Call, status string) error {
	id, name := strings.ToLower(c.Named[0]), c.Named[1]
	key, instance := plan.ClusterPrefix+id, instancePrefix+id+"/"+name
	view := a.Store.View()
	if _, announced := view.Get(kv.Key(instance)); announced || a.Gateway == nil || !c.Owns(key) {
		return nil
	}
	p := a.Gateway.Table().Change(view, view).After
	cluster := p.Results.Get(key).GetCluster()
	isNamed := func(d plan.Destination) bool { return d.ID == name && d.Instance == nil }
	isListed := cluster != nil && cluster.Discovery == nil && !cluster.IsFormed()
	if !isListed || !slices.ContainsFunc(cluster.Destinations, isNamed) {
		return nil
	}
	change := fmt.Sprintf("destinations.%s.status=%s", name, status)
	if strings.Contains(name, ".") { // shorthand would split the name
		change = fmt.Sprintf(`'{"destinations":{%q:{"status":%q}}}'`, name, status)
	}
	remedy := fmt.Sprintf("run `agent config set %s --merge %s`", key, change)
	if _, stored := view.Get(kv.Key(key)); !stored {
		inFile := fmt.Sprintf("set its status to %s in %s and run agent reload", status, a.Gateway.Table().PositionInFile(key))
		remedy = inFile + ", or to override the file's cluster, " + remedy
		if p.Static.UsesVariables(key) { // a merge is refused
			remedy = inFile
		}
	}
	return operation.CodeNotFound.Errorf("instance %s/%s: is a configured destination; %s", id, name, remedy).About(instance)
}
