package consul

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	"grapevine/internal/discovery"
	"grapevine/internal/escape"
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

func instances(ctx context.Context, resolver Resolver, entries []entry) (list []discovery.Instance, err error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	for _, e := range entries {
		i := discovery.Instance{
			ID: escape.Line(e.Node.Node + "/" + e.Service.ID), Port: uint16(e.Service.Port),
			Version: escape.Line(e.Service.Meta.Version), Region: escape.Line(e.Service.Meta.Region),
		}
		i.Status, i.Weight = e.state()
		if i.Host, err = e.host(ctx, resolver); err == nil {
			list = append(list, i)
		} else if i.Status == discovery.Healthy {
			return nil, fmt.Errorf("instance %.200s: %w", i.ID, err)
		}
	}
	slices.SortStableFunc(list, func(a, b discovery.Instance) int { return strings.Compare(a.ID, b.ID) })
	return slices.CompactFunc(list, func(a, b discovery.Instance) bool { return a.ID == b.ID }), nil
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

// host returns the IP address of an instance, or an error if the address or the port is unusable.
func (e entry) host(ctx context.Context, resolver Resolver) (string, error) {
	if e.Service.Port < 1 || e.Service.Port > 65535 {
		return "", fmt.Errorf("port %d: register it with a port from 1 to 65535", e.Service.Port)
	}
	host := cmp.Or(e.Service.Address, e.Node.Address)
	if ip, err := netip.ParseAddr(strings.Trim(host, "[]")); err == nil && ip.Zone() == "" {
		return ip.Unmap().String(), nil
	}
	addresses, err := resolver.LookupNetIP(ctx, "ip", host)
	if failed := new(net.DNSError); errors.As(err, &failed) {
		err = errors.New(escape.Line(failed.Err)) // without the name, which is not escaped
	}
	if err != nil || len(addresses) == 0 {
		return "", fmt.Errorf("address %.200q: %w; correct or deregister the instance", host, cmp.Or(err, errors.New("no such host")))
	}
	return slices.MinFunc(addresses, func(a, b netip.Addr) int { return a.Unmap().Compare(b.Unmap()) }).Unmap().WithZone("").String(), nil
}
