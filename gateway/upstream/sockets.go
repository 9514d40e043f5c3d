package upstream

import (
	"context"
	"errors"
	"iter"
	"net"
	"slices"
	"sync/atomic"

	"grapevine/gateway/plan"
	"grapevine/gateway/tunnel"
	"grapevine/gateway/upstream/health"
	"grapevine/gateway/upstream/unixsock"
)

// socketAccess is how far this node trusts whoever has named a unix socket or a host. It is part of a pool's key, so that a
// route in the store never gets a connection that was opened for a configuration file.
type socketAccess uint8

const (
	socketConfined socketAccess = iota // must be below a socket root; also the value for all other addresses
	socketInFile                       // may be anywhere
	socketForeign                      // was announced to another node, and is a file or a loopback address of that node's host
	socketRemote                       // is no socket, and must not be a loopback or link-local address
)

const errForeignSocket = unixsock.Denied("its socket is on the host of another node; to serve all nodes, it needs a port or a tunnel")

var errForeignLoopback = errors.New("its loopback address is on another host, and only the nodes there use it")

// isForeign reports whether the address belongs to another host. Several such destinations can have the same address.
func (d *Destination) isForeign() bool { return d.pool.key.options.Value().socket == socketForeign }

func isSocket(d plan.Destination) bool {
	_, ok := d.Address.Socket()
	return ok
}

func (r *Registry) socketAccess(c *plan.Cluster, d *plan.Destination) socketAccess {
	switch {
	case d.Instance != nil && d.Instance.Host.IsForeign():
		return socketForeign
	case !isSocket(*d) && c.Policy.RefuseLocal:
		return socketRemote
	case !isSocket(*d):
	case d.Instance == nil && c.Layer == plan.LayerStatic:
		return socketInFile
	case d.Instance != nil && r.o.Peers != nil:
		if self, _, _ := r.o.Peers.Gateways(); self != string(d.Instance.Ownership.Owner) {
			return socketForeign
		}
	}
	return socketConfined
}

// whyUnreachable returns why this node can never connect to the address of a pool, or nil.
func (r *Registry) whyUnreachable(key poolKey) error {
	if _, ok := key.address.Tunnel(); ok && r.o.Tunnels == nil {
		return tunnel.ErrNoDialer
	}
	switch path, ok := key.address.Socket(); {
	case !ok && key.options.Value().socket == socketForeign:
		return errForeignLoopback
	case !ok || key.options.Value().socket == socketInFile:
		return nil
	case key.options.Value().socket == socketForeign:
		return errForeignSocket
	default:
		_, err := r.Sockets.Root(path)
		return err
	}
}

// socketDialer returns the function that connects to the socket of a pool. It logs the first of consecutive denials.
func (r *Registry) socketDialer(key poolKey, path string) health.Dial {
	var logged atomic.Bool
	return func(ctx context.Context) (net.Conn, error) {
		conn, err := r.Sockets.Dial(ctx, path, key.options.Value().socket != socketInFile)
		if why, denied := errors.AsType[unixsock.Denied](err); !denied {
			logged.Store(false)
		} else if !logged.Swap(true) {
			r.o.Logger.Warn(logDenied, "destination", string(key.address), "err", why)
		}
		return conn, err
	}
}

const logDenied = "destination is not allowed"

// SocketProblem returns why this node refuses to connect to a destination's unix socket at the moment, or "". A socket
// that doesn't exist yet is no problem.
func (r *Registry) SocketProblem(c *plan.Cluster, d *plan.Destination) string {
	path, ok := d.Address.Socket()
	if !ok {
		return ""
	}
	access := r.socketAccess(c, d)
	if access == socketForeign {
		return string(errForeignSocket)
	}
	why, _ := errors.AsType[unixsock.Denied](r.Sockets.Check(path, access != socketInFile))
	return string(why)
}

// notAllowed reports whether the destination is a socket of this host outside the socket roots.
func (d *Destination) notAllowed() bool {
	_, denied := d.pool.unreachable.(unixsock.Denied)
	return denied && d.pool.unreachable != errForeignSocket
}

// noteNotAllowed logs and records the destinations of a new cluster that are outside the socket roots. replaced
// are the clusters that leave the table.
func (r *Registry) noteNotAllowed(c *Cluster, replaced []*Cluster) {
	for _, d := range c.destinations {
		if !d.notAllowed() {
			continue
		}
		r.withNotAllowed.Store(c, nil)
		known := func(old *Cluster) bool { return old.ID == c.ID && slices.Contains(old.destinations, d) }
		if !slices.ContainsFunc(replaced, known) {
			r.o.Logger.Warn(logDenied, "cluster", c.ID, "destination", d.address, "err", d.pool.unreachable)
		}
	}
}

// NotAllowed yields the ids of this node's instances whose sockets it refuses, each with the reason. c may be nil.
func (c *Cluster) NotAllowed() iter.Seq2[string, string] {
	return func(yield func(id, why string) bool) {
		for i := 0; c != nil && !c.isDelayed() && i < len(c.destinations); i++ {
			d := c.destinations[i]
			if d.instance == nil || d.pool.unreachable == errForeignSocket {
				continue
			}
			if why := d.pool.registry.SocketProblem(c.Planned, &c.Planned.Destinations[i]); why != "" && !yield(d.instance.ID, why) {
				return
			}
		}
	}
}

// Failures returns the destinations that are unhealthy, are ejected, refuse connections, or are not allowed.
func (r *Registry) Failures() []health.Failure {
	failures := r.Health.Failures()
	for key := range r.withNotAllowed.Range {
		c := key.(*Cluster)
		for _, d := range c.destinations {
			if d.notAllowed() {
				failures = append(failures, health.Failure{Cluster: c.ID, Address: d.address, Reason: d.pool.unreachable.Error()})
			}
		}
	}
	return failures
}
