package instanceservice

import (
	"fmt"
	"slices"
	"strings"

	"grapevine/agent/operation"
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/kv"
)

// checkNotConfigured returns an error if a request about an instance names a configured destination. The error says how to give it
// the status.
func (h *Handler) checkNotConfigured(c *operation.Call, status string) error {
	id, name := strings.ToLower(c.Named[0]), c.Named[1]
	key, instance := plan.ClusterPrefix+id, plan.InstancePrefix+id+"/"+name
	view := h.Store.View()
	if _, announced := view.Get(kv.Key(instance)); announced || h.Gateway == nil || !c.Owns(key) {
		return nil
	}
	p := h.Gateway.Table().Change(view, view).After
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
		inFile := fmt.Sprintf("set its status to %s in %s and run agent reload", status, h.Gateway.Table().PositionInFile(key))
		remedy = inFile + ", or to override the file's cluster, " + remedy
		if p.Static.UsesVariables(key) { // a merge is refused
			remedy = inFile
		}
	}
	return operation.CodeNotFound.Errorf("instance %s/%s: is a configured destination; %s", id, name, remedy).About(instance)
}

// howToDrain says, for each source, how an instance is taken out of service.
var howToDrain = map[string]string{
	spec.SourceKubernetes: "delete the pod, or let its readiness probe fail",
	spec.SourceDNS:        "remove its SRV record",
	spec.SourceConsul:     "use consul maint",
}

// checkNotDiscovered returns an error if the cluster discovers its instances, because then only the source can drain or change them.
func (h *Handler) checkNotDiscovered(cluster, instance string) error {
	if h.Gateway == nil {
		return nil
	}
	target := h.Gateway.Table().Discover(cluster)
	if target == "" {
		return nil
	}
	source, _, _ := strings.Cut(target, " ")
	return operation.CodeBadRequest.Errorf("instance %s/%s: only %s decides which instances of this cluster get requests; to drain one, %s", cluster, instance, target, howToDrain[source])
}
