package resolver

import (
	"context"
	"net"
)

// SetDial sets the function that makes connections. Call it before the first Dial.
func (n *Name) SetDial(dial func(ctx context.Context, network, address string) (net.Conn, error)) {
	n.dial = dial
}

// StartAtFirstAddress replaces the random start of the rotation.
func (n *Name) StartAtFirstAddress() { n.turn.Store(0) }

// ResolveWithDocker makes the resolver count as Docker's. Call it before the first Dial.
func (n *Name) ResolveWithDocker() {
	resolve := n.resolve
	n.resolve = func(ctx context.Context, host string) (result, error) {
		found, err := resolve(ctx, host)
		found.fromDocker = true
		return found, err
	}
}
