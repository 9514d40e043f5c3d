package maintenanceservice

import (
	"encoding/json"
	"slices"
	"strings"

	"grapevine/agent/operation"
	"grapevine/gateway/plan"
	"grapevine/internal/base/peer"
	"grapevine/internal/base/xslices"
	"grapevine/kv/keyscope"
)

// This file lets one request change the maintenances of several clusters, as in PUT /v1/maintenance/web,api.

// maxClusters limits the clusters of one request, because all gateways are asked about each.
const maxClusters = 32

// FurtherChange is the part of a MaintenanceChange that differs between the clusters of a request.
type FurtherChange struct {
	Cluster      string             `json:"cluster" doc:"which cluster"`
	Planned      bool               `json:"planned,omitempty" doc:"it is the cluster's planned maintenance"`
	Value        json.RawMessage    `json:"value,omitempty" doc:"the value, as it is stored; absent when it was switched off"`
	OpenClusters []string           `json:"openClusters,omitempty" doc:"the other clusters to which the route with this id still sends requests"`
	Counts       *MaintenanceCounts `json:"counts,omitempty" doc:"the requests that it has affected; only when it is switched off"`
}

// PerCluster returns a copy of the response for each of its clusters.
func (done *MaintenanceChange) PerCluster() []MaintenanceChange {
	all := []MaintenanceChange{*done}
	for _, f := range done.Further {
		one := *done
		one.Cluster, one.Planned, one.Value, one.Counts = f.Cluster, f.Planned, f.Value, f.Counts
		one.OpenClusters = f.OpenClusters
		all = append(all, one)
	}
	return all
}

// changesOf returns a copy of template for each cluster that the request's path names, or one for the whole gateway. It returns an
// error if an id is invalid, or the client's token may not use its maintenance.
func changesOf(c *operation.Call, template MaintenanceChange) (changes []MaintenanceChange, err error) {
	if c.Rest == "" {
		return []MaintenanceChange{template}, nil
	}
	ids := strings.Split(c.Rest, ",")
	if len(ids) > maxClusters {
		return nil, operation.CodeBadRequest.Errorf("the request names %d clusters, want at most %d", len(ids), maxClusters)
	}
	for _, id := range ids {
		key, err := operation.WritableKey(keyscope.MaintenanceKey + "/" + id)
		if err != nil {
			return nil, err
		}
		if err := c.Covers(string(key)); err != nil {
			return nil, err
		}
		if id = plan.MaintainedCluster(string(key)); !slices.Contains(template.named, id) {
			template.named = append(template.named, id)
		}
	}
	for _, template.Cluster = range template.named {
		changes = append(changes, template)
	}
	return changes, nil
}

// respond adds the effects to the changes of a request, and responds with them as one document.
func (h *Handler) respond(c *operation.Call, status int, changes []MaintenanceChange) error {
	peer.Each(changes, maxClusters, func(i int, done MaintenanceChange) { // each may wait for a silent node
		if done.On || !done.isAhead { // a canceled maintenance has had no effects
			h.addEffects(c, &changes[i])
		}
	})
	all := changes[0]
	for _, done := range changes[1:] {
		all.Further = append(all.Further, FurtherChange{Cluster: done.Cluster, Planned: done.Planned, Value: done.Value, OpenClusters: done.OpenClusters, Counts: done.Counts})
		all.Notices = operation.JoinFaults(all.Notices, done.Notices)
		all.BypassedBy = xslices.Distinct(append(all.BypassedBy, done.BypassedBy...))
	}
	c.Answer(status, all)
	return nil
}
