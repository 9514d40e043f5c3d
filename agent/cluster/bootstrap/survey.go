package bootstrap

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	"grapevine/internal/base/peer"
	"grapevine/internal/base/xslices"
)

// survey is the result of asking all addresses.
type survey struct {
	responses []response // one for each other node
	missing   []string   // addresses without a response, each with the reason
}

// survey asks all addresses at the same time.
func (b *Bootstrap) survey(ctx context.Context) (s survey) {
	type target struct{ address, shown string }
	var targets []target
	found, errs := make([][]string, len(b.o.Addresses)), make([]error, len(b.o.Addresses))
	peer.Each(b.o.Addresses, peer.AllNodes, func(i int, address string) { found[i], errs[i] = b.resolve(ctx, address) })
	for i, listed := range b.o.Addresses {
		if errs[i] != nil {
			s.missing = append(s.missing, fmt.Sprintf("%s (%s)", listed, reason(errs[i])))
		}
		for _, address := range found[i] {
			if address == b.self.Address || slices.ContainsFunc(targets, func(t target) bool { return t.address == address }) {
				continue
			}
			shown := listed
			if address != listed {
				shown += " = " + address
			}
			targets = append(targets, target{address, shown})
		}
	}
	if len(targets) > MaxNodes {
		return survey{missing: []string{fmt.Sprintf("%d addresses (at most %d are supported)", len(targets), MaxNodes)}}
	}
	responses, errs := make([]response, len(targets)), make([]error, len(targets))
	peer.Each(targets, peer.AllNodes, func(i int, t target) { responses[i], errs[i] = b.ask(ctx, t.address, false) })
	for i, a := range responses {
		switch {
		case errs[i] != nil:
			s.missing = append(s.missing, fmt.Sprintf("%s (%s)", targets[i].shown, reason(errs[i])))
		case !a.isMember() && a.Expect != b.o.Expect:
			s.missing = append(s.missing, fmt.Sprintf("%s (it has --bootstrap-expect %d)", targets[i].shown, a.Expect))
		case a.Node.ID != b.self.ID && !slices.ContainsFunc(s.responses, func(seen response) bool { return seen.Node.ID == a.Node.ID }):
			s.responses = append(s.responses, a)
		}
	}
	return s
}

// resolve returns the sorted addresses of host:port. If a name has addresses of this node's family, it omits the others,
// at which the same nodes may not listen.
func (b *Bootstrap) resolve(ctx context.Context, address string) (found []string, err error) {
	host, port, err := net.SplitHostPort(address)
	if _, notIP := netip.ParseAddr(host); err != nil || notIP == nil {
		return []string{address}, err
	}
	ctx, cancel := context.WithTimeout(ctx, askTime)
	defer cancel()
	ips, err := b.o.Lookup(ctx, host)
	otherFamily := func(ip string) bool { return strings.Contains(ip, ":") != b.o.Address.Addr().Is6() }
	if ours := xslices.Without(ips, otherFamily); len(ours) > 0 {
		ips = ours
	}
	for _, ip := range ips {
		found = append(found, net.JoinHostPort(ip, port))
	}
	slices.Sort(found)
	return found, err
}

// reason returns the cause of an error without the addresses, whose ports differ in each round.
func reason(err error) string {
	if dns, is := errors.AsType[*net.DNSError](err); is {
		return "DNS: " + dns.Err
	}
	if timeout, is := errors.AsType[net.Error](err); is && timeout.Timeout() {
		return "no response"
	}
	if op, is := errors.AsType[*net.OpError](err); is {
		err = op.Err
	}
	return err.Error()
}

func (s survey) members() []response {
	return xslices.Without(s.responses, func(a response) bool { return !a.isMember() })
}

// lacks returns whom the nodes wait for before they may found a cluster, or "". A silent address may belong to a member,
// so it is not enough that the expected number of nodes respond.
func (s survey) lacks(expect int, self node) string {
	names := []string{fmt.Sprintf("%q", self.Name)}
	for _, a := range s.responses {
		names = append(names, fmt.Sprintf("%q", a.Node.Name))
	}
	there := fmt.Sprintf("%d of %d nodes are there (%s)", len(names), expect, strings.Join(names, ", "))
	if len(names) > expect {
		there = fmt.Sprintf("%d nodes are there (%s)", len(names), strings.Join(names, ", "))
	}
	switch {
	case len(s.missing) > 0:
		return fmt.Sprintf("%s; waiting for every address of --join to respond: %s", there, strings.Join(s.missing, ", "))
	case len(names) < expect:
		return fmt.Sprintf("%s; waiting for %d more, but --join leads to no other address", there, expect-len(names))
	}
	return ""
}

// replaces reports whether a new node has the name or the address of one that did not respond. That one has lost its disk. The
// address counts only if each node is listed: a DNS name for all nodes may omit one that has moved.
func (s survey) replaces(gone node, eachIsListed bool) bool {
	return slices.ContainsFunc(s.responses, func(a response) bool {
		return a.Node.Name == gone.Name || (eachIsListed && a.Node.Address == gone.Address)
	})
}
