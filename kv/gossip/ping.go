package gossip

import (
	"fmt"
	"net"
	"time"
)

// Ping probes a living member by packet and returns the round-trip time. It waits for at most half of
// Timings.Probe. It returns ErrUnknownMember for an unknown or dead member; any other error means no response.
func (p *Peer) Ping(id NodeID) (time.Duration, error) {
	member, known := p.Member(id)
	if !known || !member.alive() {
		return 0, fmt.Errorf("node %s: %w", id, ErrUnknownMember)
	}
	address, err := net.ResolveUDPAddr("udp", member.Address) // IP and port, so there is no DNS query
	if err != nil {
		return 0, err
	}
	return p.list.Ping(member.fullName(), address)
}
