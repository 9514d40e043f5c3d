package upstream

import (
	"maps"
	"net"
	"slices"

	"grapevine/gateway/exchange"
)

// dedicated is an upstream whose connection no other client uses, see binding.go.
type dedicated struct {
	transport
	of *poolClient
}

// dedicate returns a new dedicated upstream. The caller must release it.
func (p *poolClient) dedicate() *dedicated {
	d := &dedicated{p.newDedicated(), p}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.dedicated == nil {
		p.dedicated = map[*dedicated]struct{}{}
	}
	p.dedicated[d] = struct{}{}
	return d
}

func (d *dedicated) RoundTrip(x *exchange.Exchange, b bounds) error {
	x.Dedicated = true
	b.Continue = 0 // a connection on which the backend was asked for a 100 may not be usable afterwards
	return d.transport.RoundTrip(x, b)
}

func (d *dedicated) release() {
	d.Close()
	d.of.mu.Lock()
	defer d.of.mu.Unlock()
	delete(d.of.dedicated, d)
}

// Finished releases an upstream that is dedicated to a single exchange.
func (d *dedicated) Finished(*exchange.Exchange, error) { d.release() }

func (p *poolClient) allDedicated() []*dedicated {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Collect(maps.Keys(p.dedicated))
}

// closeIdle is upstream.Close for the shared and the dedicated connections.
func (p *poolClient) closeIdle() {
	p.upstream.Close()
	for _, d := range p.allDedicated() {
		d.Close()
	}
}

// drain is upstream.Drain for the shared and the dedicated connections.
func (p *poolClient) drain(keep func(end net.Addr) bool) (open int) {
	open = p.upstream.Drain(keep)
	for _, d := range p.allDedicated() {
		open += d.Drain(keep)
	}
	return open
}
