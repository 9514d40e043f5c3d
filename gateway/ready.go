package gateway

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"grapevine/gateway/files"
	"grapevine/gateway/maintenance"
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/gateway/upstream"
)

// Readiness describes whether a node should get traffic, and why. It contains no addresses, because it is
// visible to every client of the gateway.
type Readiness struct {
	Status      string             `json:"status"`           // ready or not_ready
	Reason      string             `json:"reason,omitempty"` // why it is not ready
	Draining    bool               `json:"draining"`         // the node is about to stop
	Table       *ReadyTable        `json:"table,omitempty"`  // nil before the first one
	Require     *ReadyRequire      `json:"require,omitempty"`
	Maintenance []ReadyMaintenance `json:"maintenance,omitempty"` // does not affect readiness
	Static      []ReadyFiles       `json:"static,omitempty"`      // does not affect readiness
}

// ReadyFiles describes the state of the files that a route serves.
type ReadyFiles struct {
	Route string `json:"route"`
	files.State
}

// ReadyTable describes the live table.
type ReadyTable struct {
	Rev     string    `json:"rev"`
	Hash    string    `json:"hash"`
	BuiltAt time.Time `json:"builtAt"`
	Routes  int       `json:"routes"`
}

// ReadyRequire lists the clusters that gateway/config/ready requires for the node to be ready, with their state.
type ReadyRequire struct {
	Policy   string         `json:"policy"` // all or any
	Clusters []ReadyCluster `json:"clusters"`
}

// ReadyCluster describes a required cluster.
type ReadyCluster struct {
	ID           string `json:"id"`
	Ready        bool   `json:"ready"`
	Destinations int    `json:"destinations"`
	Live         int    `json:"live"` // destinations that are usable from this node
	Reason       string `json:"reason,omitempty"`
}

// ReadyMaintenance is an active maintenance.
type ReadyMaintenance struct {
	Cluster string     `json:"cluster"` // empty: the whole gateway
	Scope   string     `json:"scope"`   // all or node
	Until   *time.Time `json:"until,omitempty"`
}

const (
	statusReady    = "ready"
	statusNotReady = "not_ready"
)

// readiness reports whether the node should get traffic, and if not, why. The node is ready if it is not draining, a table is live,
// Options.Waiting gives no reason to wait, and the clusters required by gateway/config/ready have a usable destination. t may be nil.
func (g *Gateway) readiness(t *Table) (bool, string) {
	switch {
	case g.draining.Load():
		return false, "the node is draining"
	case t == nil:
		return false, "no route table is loaded"
	}
	if waiting := g.options.Waiting; waiting != nil {
		if why := waiting(); why != "" {
			return false, why
		}
	}
	return t.checkRequiredClusters()
}

// readinessDetails returns the document for a readiness probe that asks for details. t may be nil.
func (g *Gateway) readinessDetails(t *Table) Readiness {
	ready, reason := g.readiness(t)
	r := Readiness{Status: statusReady, Reason: reason, Draining: g.draining.Load()}
	if !ready {
		r.Status = statusNotReady
	}
	if t == nil {
		return r
	}
	r.Table = &ReadyTable{Rev: t.Rev().String(), Hash: t.Hash(), BuiltAt: t.BuiltAt(), Routes: t.Len()}
	if config := &t.plan.Settings.Ready; len(config.Require) > 0 {
		r.Require = &ReadyRequire{Policy: cmp.Or(config.Policy, "all")}
		for _, id := range config.Require {
			r.Require.Clusters = append(r.Require.Clusters, t.readyCluster(string(id)))
		}
	}
	for _, m := range t.Maintenance() {
		if m.State == maintenance.On {
			r.Maintenance = append(r.Maintenance, ReadyMaintenance{m.Cluster, m.Scope, m.Until})
		}
	}
	for _, route := range t.static.Under("") {
		r.Static = append(r.Static, ReadyFiles{route.id, route.files.State()})
	}
	return r
}

// ControllerRecord returns the value of spec.ControllerKey at the table's revision, or nil. The caller must not modify it.
func (t *Table) ControllerRecord() []byte {
	entry, _ := t.plan.View.Get(spec.ControllerKey)
	return entry.Value
}

// HasOnlyGeneratedRoutes reports whether no route comes from an operator, a file or an announcement.
func (t *Table) HasOnlyGeneratedRoutes() bool { return t.Len() == t.plan.Counts.Generated }

// checkRequiredClusters reports whether the clusters in gateway/config/ready have a usable destination: all of them or, with the
// policy any, at least one. If not, it also returns the reason.
func (t *Table) checkRequiredClusters() (bool, string) {
	config := &t.plan.Settings.Ready
	var missing []string
	for _, id := range config.Require {
		if c := t.readyCluster(string(id)); !c.Ready {
			missing = append(missing, fmt.Sprintf("%s (%s)", id, c.Reason))
		}
	}
	if len(missing) == 0 || config.Policy == "any" && len(missing) < len(config.Require) {
		return true, ""
	}
	return false, "required without a live destination: " + strings.Join(missing, ", ")
}

// readyCluster describes the cluster with this id: a named cluster, or the cluster of the route with this id.
// Maintenance is ignored.
func (t *Table) readyCluster(id string) ReadyCluster {
	r := ReadyCluster{ID: id}
	c := t.findCluster(id)
	if c == nil {
		r.Reason = "there is no such cluster"
		return r
	}
	r.Destinations, r.Live = len(c.Planned.Destinations), c.Live()
	switch {
	case r.Live > 0:
		r.Ready = true
	case r.Destinations == 0:
		r.Reason = "it has no destination"
	default:
		r.Reason = "none of its destinations is healthy or degraded"
	}
	return r
}

// findCluster returns the live cluster with this id, or nil. A named cluster that has destinations comes first, then the cluster of
// the route with this id, then a named cluster without destinations.
func (t *Table) findCluster(id string) *upstream.Cluster {
	named := t.clusters.Get(plan.ClusterPrefix + id)
	if named != nil && named.Planned.HasOwnDestinations() {
		return named
	}
	if r := t.routes.Get(plan.RoutePrefix + id); r != nil && r.clusterID() == id {
		return r.liveCluster(t)
	}
	return named
}
