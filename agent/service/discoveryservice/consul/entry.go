package consul

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"grapevine/gateway/discovery"
	"grapevine/internal/base/escape"
)

const maxWeight = 65535 // as in Consul's own validation

// entry is an instance in a response of /v1/health/service.
type entry struct {
	Node    struct{ Node, Address string }
	Service struct {
		ID, Address string
		Port        int
		Meta        struct{ Version, Region string }
		Weights     *struct{ Passing, Warning int }
	}
	Checks []struct{ Status string }
}

// decodeEntries decodes one entry at a time, so that neither the text nor too many entries are kept in memory.
func decodeEntries(d *json.Decoder) (entries []entry, err error) {
	if first, err := d.Token(); first != json.Delim('[') {
		return nil, cmp.Or(err, errors.New("not a JSON array"))
	}
	for d.More() {
		if len(entries) == discovery.MaxInstances {
			return nil, fmt.Errorf("more than %d instances", discovery.MaxInstances)
		}
		var e entry
		if err := d.Decode(&e); err != nil {
			return nil, err
		}
		if e.Node.Node == "" || e.Service.ID == "" {
			return nil, errors.New("an instance has no node or no ID")
		}
		entries = append(entries, e)
	}
	_, err = d.Token()
	return entries, err
}

// nodesOf returns the names of at most maxNodes nodes.
func nodesOf(entries []entry) (nodes []string) {
	for _, e := range entries {
		if len(nodes) < maxNodes && !slices.Contains(nodes, e.Node.Node) {
			nodes = append(nodes, e.Node.Node)
		}
	}
	return nodes
}

// instances returns the list. The error is nil or discovery.EntryErrors.
func instances(ctx context.Context, resolver Resolver, entries []entry) (list []discovery.Instance, err error) {
	var skipped discovery.EntryErrors
	hosts := lookUpHosts(ctx, resolver, entries)
	for _, e := range entries {
		i := discovery.Instance{
			ID: escape.Line(e.Node.Node + "/" + e.Service.ID), Port: uint16(e.Service.Port),
			Version: escape.Line(e.Service.Meta.Version), Region: escape.Line(e.Service.Meta.Region),
		}
		i.Status, i.Weight = e.state()
		ip, name := e.address()
		i.Host, i.Hostname = cmp.Or(ip, hosts[name].address), escape.Line(name)
		switch {
		case !e.hasPort():
			skipped.Addf("instance %.200s: port %d: register it with a port from 1 to 65535", i.ID, e.Service.Port)
			continue
		case hosts[name].err != nil:
			skipped.Addf("instance %.200s: the lookup of %.200q fails, so it keeps its last address, if any: %v", i.ID, name, hosts[name].err)
		case i.Host == "":
			skipped.Addf("instance %.200s: address %.200q: no such host; correct or deregister the instance", i.ID, name)
			continue
		}
		list = append(list, i)
	}
	slices.SortStableFunc(list, func(a, b discovery.Instance) int { return strings.Compare(a.ID, b.ID) })
	return slices.CompactFunc(list, func(a, b discovery.Instance) bool { return a.ID == b.ID }), skipped.Err()
}

func (e entry) state() (status discovery.Status, weight int) {
	passing, warning := 1, 1
	if w := e.Service.Weights; w != nil && w.Passing > 0 { // instances that old agents have registered have none
		passing, warning = min(w.Passing, maxWeight), min(max(w.Warning, 0), maxWeight)
	}
	weight = passing
	for _, check := range e.Checks {
		switch check.Status {
		case "passing":
		case "warning":
			weight = warning
		default:
			status = discovery.Unhealthy
		}
	}
	return status, weight
}

func (e entry) hasPort() bool { return e.Service.Port >= 1 && e.Service.Port <= 65535 }

// address returns either the IP address or the hostname of an instance.
func (e entry) address() (ip, hostname string) {
	text := cmp.Or(e.Service.Address, e.Node.Address)
	if ip, err := netip.ParseAddr(strings.Trim(text, "[]")); err == nil && ip.Zone() == "" {
		return ip.Unmap().String(), ""
	}
	return "", text
}
