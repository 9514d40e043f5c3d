package instanceservice

import (
	"context"
	"slices"
	"strings"

	"grapevine/agent/operation"
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/kv"
)

// This file warns an operator who takes out an instance or a configured destination that clients need.

// lastUsable returns the ids of a service's instances without which some of its requests would fail.
func (h *Handler) lastUsable(ctx context.Context, service string) []string {
	if reports := h.Reporter.Ask(ctx, Question{Services: []string{service}}); len(reports.Gateways) > 0 {
		return reports.lastUsable(service)
	}
	if usable := h.usableInstances(service); len(usable) == 1 {
		return usable
	}
	return nil
}

// noOtherInstance returns a notice if no other instance can take the requests of the one at key. Call it after the change, so
// that it sees a concurrent one. undo is a subcommand of agent instances, with %s for the instance.
func (h *Handler) noOtherInstance(c *operation.Call, key kv.Key, undo string) []spec.Fault {
	name := strings.TrimPrefix(string(key), plan.InstancePrefix)
	service, instance, _ := strings.Cut(name, "/")
	reports := h.Reporter.Ask(c.R.Context(), Question{Services: []string{service}})
	removal := removalOf(instance)
	removal.Done = true
	losses := reports.Losses(service, removal)
	isOther := func(id string) bool { return id != instance }
	if len(reports.Gateways) == 0 && !slices.ContainsFunc(h.usableInstances(service), isOther) {
		losses = []string{service}
	}
	if len(losses) == 0 {
		return nil
	}
	text := "there is no other usable instance of " + strings.Join(losses, ", ") + ", so its requests can fail; start one, or undo this with agent instances "
	return []spec.Fault{{Key: string(key), Problem: text + strings.Replace(undo, "%s", name, 1)}}
}

// NoOtherDestinations returns a notice for each cluster in which a write drains destinations, or gives them the weight 0, although
// no other destination can take their requests. changed has the keys of the write.
func (h *Handler) NoOtherDestinations(ctx context.Context, before, after kv.View, changed []kv.Key) (notices []spec.Fault) {
	edits := map[string]destinationEdit{}
	var q Question
	for _, key := range changed {
		id, isCluster := strings.CutPrefix(string(key), plan.ClusterPrefix)
		if !isCluster {
			continue
		}
		// The review of a write finds a cluster in which nothing stays.
		if edit := editOf(before, after, key); len(edit.leaving) > 0 && len(edit.staying) > 0 {
			edits[id] = edit
			q.Clusters = append(q.Clusters, id)
		}
	}
	if len(edits) == 0 {
		return nil
	}
	reports := h.Reporter.Ask(ctx, q)
	for _, id := range q.Clusters {
		losses := reports.Losses(id, removalOf(edits[id].leaving...))
		if len(losses) > 0 && reports.useAll(id, edits[id].staying) {
			problem := "there is no other usable destination of " + strings.Join(losses, ", ") + ", so its requests can fail"
			notices = append(notices, spec.Fault{Key: plan.ClusterPrefix + id, Problem: problem})
		}
	}
	return notices
}

// useAll reports whether each gateway has all of these destinations of a cluster in use. Otherwise the write brings some in, and the
// gateways have no evidence about them yet.
func (all Reports) useAll(cluster string, destinations []string) bool {
	inUse := 0
	for _, s := range all.sightings(cluster) {
		if s.Out == "" && slices.Contains(destinations, s.ID) {
			inUse++
		}
	}
	return inUse == len(destinations)*len(all.Gateways)
}

// destinationEdit has the ids of the destinations that a write takes out, and of those that get requests afterwards.
type destinationEdit struct{ leaving, staying []string }

func editOf(before, after kv.View, cluster kv.Key) (edit destinationEdit) {
	isOut := func(d spec.Destination) bool {
		return d.Status == plan.StatusDraining || (d.Weight != nil && *d.Weight == 0)
	}
	earlier := storedDestinations(before, cluster)
	for id, d := range storedDestinations(after, cluster) {
		switch {
		case !isOut(d):
			edit.staying = append(edit.staying, string(id))
		case !isOut(earlier[id]):
			edit.leaving = append(edit.leaving, string(id))
		}
	}
	return edit
}

func storedDestinations(view kv.View, cluster kv.Key) map[spec.DestinationID]spec.Destination {
	entry, there := view.Get(cluster)
	if !there {
		return nil
	}
	decoded, _ := spec.DecodeStored(string(cluster), entry.Value) // an unreadable value has no destinations
	if value, ok := decoded.Value.(*spec.Cluster); ok {
		return value.Destinations
	}
	return nil
}
