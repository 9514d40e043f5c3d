package instanceservice

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"grapevine/agent/announcing"
	"grapevine/agent/operation"
	"grapevine/agent/service/tunnelservice"
	"grapevine/gateway"
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/internal/base/xslices"
	"grapevine/kv"
)

// InstanceList is the response to GET /v1/instances.
type InstanceList struct {
	Instances []Instance `json:"instances" doc:"by route and id"`

	Services []gateway.ServiceStatus `json:"services,omitempty" doc:"the announced services by id, also those whose instances are gone; absent on a node without a gateway"`
}

// Instance is an announced or discovered instance as the answering node knows it.
type Instance struct {
	Route    string                `json:"route" doc:"the route that it serves, or the cluster that has discovered it"`
	Instance string                `json:"instance" doc:"its id"`
	Source   string                `json:"source,omitempty" doc:"the system and the service that list it, such as kubernetes shop/orders; absent if it has announced itself"`
	Address  string                `json:"address" doc:"its address, or tunnel://route/instance"`
	State    string                `json:"state" doc:"healthy, degraded, unhealthy, draining (it gets no new requests) or orphaned (its node can't be reached; it is used only if no other instance can be)"`
	Owner    string                `json:"owner" doc:"the name of the node at which it is announced or that watches its source, or its id if the name is unknown"`
	OwnerID  string                `json:"ownerId" doc:"the id of that node"`
	Since    time.Time             `json:"since,omitzero" doc:"when it started, by its own or its agent's clock"`
	Version  string                `json:"version,omitempty" doc:"its version"`
	Draining bool                  `json:"draining" doc:"it gets no new requests"`
	Orphaned bool                  `json:"orphaned" doc:"its node can't be reached from here"`
	Serves   bool                  `json:"serves" doc:"this node's gateway has it as a destination"`
	Use      string                `json:"use" doc:"whether this node sends it requests: yes, last (when none of the others can be reached) or no"`
	Why      string                `json:"why,omitempty" doc:"why serves is false, or why it gets no requests at the moment"`
	Tunnel   *tunnelservice.Status `json:"tunnel,omitempty" doc:"the state of its tunnel; absent if it has an address"`
	Key      string                `json:"key" doc:"the key of the announcement, or of the cluster that has discovered it"`
	Value    json.RawMessage       `json:"value" doc:"the announced value, or the weight and region of a discovered instance"`

	Weight           int  `json:"weight" doc:"its share of the requests, relative to the others"`
	WeightByOperator bool `json:"weightByOperator,omitempty" doc:"an operator has set the weight, in place of the announced one"`

	Advice string `json:"advice,omitempty" doc:"present if some gateways can't serve its route, because that has only loopback addresses of other hosts"`

	Drain *announcing.Handshake `json:"drain,omitempty" doc:"the gateways that have confirmed its drain so far; only its owner knows that"`

	HostDrained bool `json:"hostDrained,omitempty" doc:"an operator has drained its owner's host with agent drain; only agent undrain ends that"`

	LastUsable bool `json:"lastUsable,omitempty" doc:"on some gateway, no other usable instance could serve all of its requests; only if the request names a route"`

	EndpointCount int             `json:"endpointCount,omitempty" doc:"the number of endpoints that it announced"`
	Endpoints     []spec.Endpoint `json:"endpoints,omitempty" doc:"these endpoints; only if the request names a route"`

	region      string
	placeholder bool // it stands for an instance that is not ready yet; it is not listed, because scripts wait for an instance to appear
}

// instances serves GET /v1/instances: the announced and discovered instances that the client may see, and their services.
func (h *Handler) instances(c *operation.Call) error {
	served := map[kv.Key]gateway.InstanceStatus{}
	why := "this node runs no gateway"
	if h.Gateway != nil {
		why = "this node's gateway does not serve it yet"
		for _, s := range h.Gateway.Instances() {
			served[s.Key] = s
		}
	}
	names, drained := h.nodeNames(), h.drainedNodes()
	var lastUsable []string
	if route := strings.ToLower(c.Query["route"]); route != "" && c.OwnsCluster(route) {
		lastUsable = h.lastUsable(c.R.Context(), route)
	}
	list := InstanceList{Instances: []Instance{}}
	for entry := range h.Store.View().Under(plan.InstancePrefix) {
		i := newInstance(entry, names)
		if route := c.Query["route"]; i.placeholder || (route != "" && !strings.EqualFold(route, i.Route)) {
			continue
		}
		if _, ok := spec.Address(i.Address).Tunnel(); ok && h.Tunnels != nil {
			i.Tunnel = new(h.Tunnels.Status(entry.Key))
		}
		if i.Draining && h.Leases != nil {
			i.Drain = h.Leases.Progress(entry.Key)
		}
		i.HostDrained = drained[i.OwnerID]
		i.LastUsable = slices.Contains(lastUsable, i.Instance)
		i.Use, i.Why = "no", why
		if s, known := served[entry.Key]; known {
			i.Serves, i.Use, i.Why = s.Serves, s.Use, s.Why
			if i.EndpointCount = len(s.Endpoints); c.Query["route"] != "" {
				i.Endpoints = s.Endpoints
			}
		}
		list.Instances = append(list.Instances, i)
	}
	advice := h.Leases.LoopbackAdvice(xslices.Map(list.Instances, func(i Instance) kv.Key { return kv.Key(i.Key) }))
	for n, i := range list.Instances {
		list.Instances[n].Advice = advice[kv.Key(i.Key)]
	}
	if discovered := h.discovered(c.Query["route"], names); discovered != nil {
		list.Instances = append(list.Instances, discovered...)
		slices.SortStableFunc(list.Instances, func(a, b Instance) int {
			return cmp.Or(cmp.Compare(a.Route, b.Route), cmp.Compare(a.Instance, b.Instance))
		})
	}
	list.Instances = operation.Only(list.Instances, func(i Instance) bool { return c.OwnsCluster(i.Route) })
	if h.Gateway != nil {
		list.Services = operation.Only(h.Gateway.Table().OwnServices(c.OwnsCluster), func(s gateway.ServiceStatus) bool {
			return c.Query["route"] == "" || strings.EqualFold(c.Query["route"], s.ID)
		})
	}
	return c.OK(list)
}

// nodeNames returns the names of the members by their ids.
func (h *Handler) nodeNames() map[string]string {
	names := map[string]string{}
	for _, m := range h.Members.Cluster.Members() {
		names[m.ID] = m.Node
	}
	return names
}

// drainedNodes returns the ids of the members whose hosts are drained.
func (h *Handler) drainedNodes() map[string]bool {
	drained := map[string]bool{}
	for _, m := range h.Members.Cluster.Members() {
		drained[m.ID] = !m.DrainedSince.IsZero()
	}
	return drained
}

// discovered returns the discovered instances of a cluster, or of all clusters if cluster is "". names maps node ids to node names.
func (h *Handler) discovered(cluster string, names map[string]string) (list []Instance) {
	if h.Gateway == nil {
		return nil
	}
	for d := range h.Gateway.Table().DiscoveredInstances {
		if cluster != "" && !strings.EqualFold(cluster, d.Cluster) {
			continue
		}
		list = append(list, Instance{
			Route: d.Cluster, Instance: d.ID, Source: d.Source, Address: string(d.Address), State: cmp.Or(d.Status, "healthy"), Version: d.Version,
			OwnerID: string(d.Watcher), Owner: cmp.Or(names[string(d.Watcher)], string(d.Watcher)), Draining: d.Status == plan.StatusDraining,
			Weight: d.Weight, Serves: d.Serves, Use: d.Use, Why: d.Why, Key: plan.ClusterPrefix + d.Cluster, Value: spec.Encode(&spec.Destination{Address: d.Address, Weight: &d.Weight, Region: d.Region}),
		})
	}
	return list
}

// newInstance describes an announced instance from its entry in the store. It leaves out what only a gateway knows, such as whether the
// instance gets requests. names maps node ids to node names, and may be nil.
func newInstance(entry kv.Entry, names map[string]string) Instance {
	own := entry.Own
	i := Instance{
		Key: string(entry.Key), Draining: own.Draining, Orphaned: own.Orphaned, State: stateOf(own, "", false),
		OwnerID: string(own.Owner), Owner: cmp.Or(names[string(own.Owner)], string(own.Owner)),
	}
	i.Route, i.Instance, _ = strings.Cut(strings.TrimPrefix(i.Key, plan.InstancePrefix), "/")
	i.Value, _ = operation.WireValue(entry.Value)
	if decoded, _ := spec.Decode(i.Key, entry.Value, spec.FormJSON); decoded.Value != nil {
		value := decoded.Value.(*spec.Instance)
		i.Address, i.Version, i.Since = string(value.Address), value.Version, value.StartedAt.Time
		i.State = stateOf(own, value.Status, value.Unready)
		i.region, i.placeholder = value.Region, value.Starting
		i.Weight, i.WeightByOperator = *cmp.Or(value.OperatorWeight, value.Weight, new(1)), value.OperatorWeight != nil
		if value.Tunnel {
			i.Address = string(spec.TunnelAddress(i.Route + "/" + i.Instance))
		}
	}
	return i
}

// stateOf returns Instance.State. status and unready are the fields of the announced value.
func stateOf(own *kv.Ownership, status string, unready bool) string {
	switch {
	case own.Orphaned:
		return "orphaned"
	case own.Draining:
		return "draining"
	case unready:
		return "unhealthy"
	}
	return cmp.Or(status, "healthy")
}
