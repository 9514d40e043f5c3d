package gossip

import (
	"net/netip"
	"slices"
	"strings"
	"time"

	"grapevine/internal/base/sleep"
)

const (
	// maxKnown is the number of peers remembered across restarts.
	maxKnown = 16
	// KnownName is the name under which the Keeper stores these peers, one address per line.
	KnownName = "gossip/peers"
	// knownPause is the minimum time between two writes of the peers, because every write is synced.
	knownPause = time.Second
)

// load reads the peers of the last run. Invalid addresses are ignored.
func (r *knownPeers) load(k Keeper) {
	if k == nil {
		return
	}
	value, _ := k.Local(KnownName)
	for line := range strings.Lines(string(value)) {
		address := strings.TrimSuffix(line, "\n")
		if _, err := netip.ParseAddrPort(address); err == nil && len(r.known) <= maxKnown {
			r.known = append(r.known, address)
		}
	}
}

// update moves the living members to the front and removes those that left permanently. It returns the list and
// whether it has changed.
func (r *knownPeers) update(living, left []string, self string) ([]string, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	var next []string
	for i, address := range slices.Concat(living, r.known) {
		remembered := i >= len(living)
		if address == self || slices.Contains(next, address) || remembered && slices.Contains(left, address) {
			continue
		}
		if next = append(next, address); len(next) == maxKnown {
			break
		}
	}
	changed := !slices.Equal(next, r.known)
	r.known = next
	return slices.Clone(next), changed
}

// remember stores the latest peers whenever the members change. This node's own address comes last: if two nodes swap
// their addresses, it is the only one at which each finds the other.
func (p *Peer) remember() {
	for {
		changed := p.members.changed.Next()
		living, _, left := p.members.addresses()
		known, isNew := p.knownPeers.update(living, left, p.o.Advertise.String())
		if isNew && p.o.Keeper != nil {
			if len(known) > 0 {
				known = append(known, p.o.Advertise.String())
			}
			if err := p.o.Keeper.SetLocal(KnownName, []byte(strings.Join(known, "\n"))); err != nil {
				p.log.Warn("can't store the known peers", "err", err)
			}
			if !sleep.For(p.ctx, knownPause) {
				return
			}
		}
		select {
		case <-changed:
			p.Pace(p.ctx)
		case <-p.ctx.Done():
			return
		}
	}
}
