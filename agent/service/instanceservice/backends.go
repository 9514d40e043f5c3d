package instanceservice

import (
	"fmt"
	"path"
	"slices"

	"grapevine/agent/operation"
	"grapevine/gateway/spec"
	"grapevine/gateway/upstream"
	"grapevine/internal/base/escape"
	"grapevine/internal/base/xslices"
	"grapevine/kv/keyscope"
)

// tryWithin is the time in which a gateway begins connections to backends, so that its answer still arrives within answerWithin.
const tryWithin = answerWithin - upstream.ConnectWithin*3/2

// CheckBackends returns notices that name the backends which don't accept connections, at the end of the maintenances with these
// ids. With local, it asks only this node's gateway. A nil Reporter returns none.
func (s *Reporter) CheckBackends(c *operation.Call, ids []string, local bool) (notices []spec.Fault) {
	if s == nil {
		return nil
	}
	ctx, q := c.R.Context(), Question{Maintenances: ids}
	var all Reports
	if local {
		own, _ := s.answer(ctx, q) // after an error, it lacks Tried
		own.Name = s.node.Name
		all.Gateways = []GatewayReport{own}
	} else {
		all = s.Ask(ctx, q)
	}
	return all.backendNotices(c.OwnsCluster)
}

// backendNotices returns a notice for each cluster with refusing backends, and one for the gateways that have not tried all
// backends. It hides the ids and addresses of the clusters for which owns returns false.
func (all Reports) backendNotices(owns func(cluster string) bool) (notices []spec.Fault) {
	addresses, gateways := map[string][]string{}, map[string][]string{} // by cluster
	unsure := slices.Clone(all.Silent)
	for _, g := range all.Gateways {
		if g.Tried == nil || g.Tried.Partial {
			unsure = append(unsure, g.Name)
		}
		for i := 0; g.Tried != nil && i < len(g.Tried.Refusing); i++ {
			cluster, address := g.Tried.Refusing[i].Cluster, string(g.Tried.Refusing[i].Address)
			if !owns(cluster) {
				cluster, address = "", "those of another owner's cluster"
			}
			addresses[cluster], gateways[cluster] = append(addresses[cluster], address), append(gateways[cluster], g.Name)
		}
	}
	list := func(names []string) string { return escape.CutList(xslices.Distinct(names), 5) }
	for cluster, refusing := range xslices.ByKey(addresses) {
		problem := fmt.Sprintf("these backends don't accept connections from %s: %s", list(gateways[cluster]), list(refusing))
		notices = append(notices, spec.Fault{Key: path.Join(keyscope.MaintenanceKey, cluster), Problem: problem})
	}
	notices = xslices.First(notices, operation.MaxFindings)
	if len(unsure) > 0 {
		notices = append(notices, spec.Fault{Problem: "could not check that all backends accept connections from " + list(unsure)})
	}
	return notices
}
