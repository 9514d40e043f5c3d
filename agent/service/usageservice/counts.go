package usageservice

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"grapevine/agent/service"
	"grapevine/gateway/limit/usage"
	"grapevine/gateway/plan"
	"grapevine/internal/base/peer"
	"grapevine/kv"
)

// SnapshotPrefix begins the keys of a snapshot that contain counts. They are never in the store.
const SnapshotPrefix = "cluster/quotas/"

// MaxSnapshotBytes limits the counts in a snapshot. A node can't save more.
const MaxSnapshotBytes = 256 << 20

// Counts gives the API the counts of the cluster's quotas, also on a node without a gateway.
type Counts struct {
	node *service.Node
	own  *usage.Quotas // nil without a gateway
}

// CountsOf returns the counts that a node can reach. own has those of its gateway, or is nil.
func CountsOf(n *service.Node, own *usage.Quotas) *Counts { return &Counts{n, own} }

func (c *Counts) link() quotaLink { return quotaLink{Link{c.node.ID, c.node.Peers}} }

// gateways returns the other gateways: the ids and names of the living ones, and the names of the absent ones.
func (c *Counts) gateways() (ids []string, names map[string]string, absent []string) {
	if c.node.Peers == nil {
		return nil, nil, nil
	}
	names, _ = c.node.Peers.Gateways()
	delete(names, c.node.ID)
	absent, _ = c.node.Peers.Absent()
	return slices.Sorted(maps.Keys(names)), names, absent
}

// Lacking returns the names of the nodes whose counts this gateway may lack. c may be nil.
func (c *Counts) Lacking(ctx context.Context) []string {
	if c == nil || c.node.Peers == nil {
		return nil
	}
	_, names, lacking := c.gateways()
	ctx, cancel := context.WithTimeout(ctx, gatherTimeout)
	defer cancel()
	for _, id := range c.own.Lacking(ctx, c.link()) {
		lacking = append(lacking, names[id])
	}
	slices.Sort(lacking)
	return lacking
}

// current returns this gateway's counts. A node without a gateway copies them, and returns the names of the nodes that it
// has failed to copy from.
func (c *Counts) current(ctx context.Context) (_ *usage.Quotas, failed []string) {
	if c.own != nil {
		return c.own, nil
	}
	quotas := usage.NewQuotas()
	quotas.Now = c.node.Clock.Now
	ids, names, absent := c.gateways()
	for _, id := range ids {
		readOnly, err := quotas.Copy(ctx, c.link(), id)
		switch {
		case err != nil:
			failed = append(failed, names[id])
		case !readOnly: // it has the counts of the others too
			return quotas, append(failed, absent...)
		}
	}
	return quotas, append(failed, absent...)
}

// Save returns the entries of a snapshot, sorted by key, and the names of the nodes whose counts they may lack. c may be nil.
func (c *Counts) Save(ctx context.Context) (entries []kv.Entry, lacking []string) {
	if c == nil {
		return nil, nil
	}
	quotas, lacking := c.current(ctx)
	switch {
	case c.own != nil && quotas.IsOn():
		lacking = c.Lacking(ctx)
	case !quotas.IsOn() && !hasQuota(c.node.Store.View()):
		return nil, nil
	}
	for i, part := range quotas.Backup() {
		entries = append(entries, kv.Entry{Key: kv.Key(fmt.Sprintf("%s%06d", SnapshotPrefix, i)), Value: part})
	}
	return entries, lacking
}

// hasQuota reports whether a stored policy may have a quota.
func hasQuota(view kv.View) bool {
	for e := range view.Under(plan.PolicyPrefix) {
		if strings.Contains(string(e.Value), `"quota"`) {
			return true
		}
	}
	return false
}

// WouldGrow reports whether the parts from a snapshot have requests that the cluster lacks. It fails if they are damaged.
func (c *Counts) WouldGrow(ctx context.Context, parts [][]byte) (grows bool, _ error) {
	if c == nil || len(parts) == 0 {
		return false, nil
	}
	quotas, _ := c.current(ctx)
	for _, part := range parts {
		more, err := quotas.WouldGrow(part)
		if err != nil {
			return false, err
		}
		grows = grows || more
	}
	return grows, nil
}

// Restore merges the parts on all gateways. It returns how many have them, and the names of those that don't.
func (c *Counts) Restore(ctx context.Context, parts [][]byte) (reached int, missed []string) {
	send := func(receive func(usage.Report) error) error {
		for _, part := range parts {
			if err := receive(usage.Report{Counts: usage.Counts{Data: part}}); err != nil {
				return err
			}
		}
		return nil
	}
	if c.own != nil && send(c.own.Receive) == nil {
		c.own.SaveNow()
		reached++
	}
	ids, names, missed := c.gateways()
	const atOnce = 8 // a part has 256 KiB
	errs := peer.Map(ids, atOnce, func(id string) error {
		return send(func(r usage.Report) error { return c.link().Report(ctx, id, r) })
	})
	for i, err := range errs {
		if err == nil {
			reached++
		} else {
			missed = append(missed, names[ids[i]])
		}
	}
	return reached, missed
}
