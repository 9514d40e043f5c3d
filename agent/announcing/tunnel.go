package announcing

import (
	"net"

	"grapevine/agent/service/tunnelservice"
	"grapevine/gateway/tunnel"
)

// Dial asks an instance with a tunnel to open a connection.
type Dial struct {
	Event     string `json:"event" doc:"dial"`
	ID        string `json:"id" doc:"for GET /v1/announce/{lease}/tunnel/{id}; it can be used once"`
	Protocol  string `json:"protocol" doc:"what the instance must serve on the connection: h2c or http/1.1"`
	OnlyHTTP2 bool   `json:"onlyHttp2,omitempty" doc:"the cluster has http2: on; a client that passes the connection's requests on to another program must use HTTP/2 for that"`
}

// name returns the event's name in the lease's outbox. An event replaces an unsent one with the same name, so each dial uses its
// id.
func (d Dial) name() string { return d.ID }

// begin opens the lease's tunnel if it has one, and announces the instance. The tunnel comes first, so that a
// gateway that knows the instance can reach it.
func (l *Lease) begin() (err error) {
	if !l.announcement.Instance.Tunnel {
		return l.write()
	}
	if l.leases.o.Tunnels == nil {
		return &RefusedError{"this node does not accept tunnels"}
	}
	l.out.aliveEvery = tunnelservice.HeartbeatEvery
	if l.tunnel, err = l.leases.o.Tunnels.Open(l.announcement.Key, l.announcement.From, tunnelLease{l}); err != nil {
		return err
	}
	if err := l.write(); err != nil {
		l.ended = true
		l.tunnel.Close()
		return err
	}
	l.leases.tunnels++
	return nil
}

// Accept is tunnel.Tunnel.Accept for the lease's tunnel. Without a tunnel, it returns a *RefusedError.
func (l *Lease) Accept(id string, upgrade func() (net.Conn, error)) error {
	if l.tunnel == nil {
		return &RefusedError{`the instance was announced without "tunnel": true`}
	}
	return l.tunnel.Accept(id, upgrade)
}

// tunnelLease implements tunnel.Lease.
type tunnelLease struct{ *Lease }

func (l tunnelLease) Dial(id string, protocol tunnel.Protocol) (cancel func()) {
	return l.ask(Dial{Event: EventDial, ID: id, Protocol: string(protocol)})
}

func (l tunnelLease) DialOnlyHTTP2(id string) (cancel func()) {
	return l.ask(Dial{Event: EventDial, ID: id, Protocol: string(tunnel.HTTP2), OnlyHTTP2: true})
}

func (l tunnelLease) ask(event Dial) (cancel func()) {
	l.out.put(event)
	return func() { l.out.remove(event) }
}

func (l tunnelLease) Lose(reason string) {
	l.lose(Ended{Event: EventDisconnected, Reason: reason})
}
