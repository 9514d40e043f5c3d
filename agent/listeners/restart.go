package listeners

import (
	"context"
	"net/netip"
	"os"
	"sync"
	"time"

	"grapevine/gateway"
	"grapevine/internal/base/systemd"
)

const (
	// admitTimeout limits the wait for the requests on accepted connections to be counted. New connections wait meanwhile.
	admitTimeout = 300 * time.Millisecond
	settlePoll   = 2 * time.Millisecond
)

// Sockets returns copies of the sockets for another process, with the names of their listeners.
func (s *Servers) Sockets() ([]*os.File, error) { return systemd.Files(s.sockets()) }

func (s *Servers) sockets() []systemd.Socket {
	sockets := append(s.o.Named.Sockets(), systemd.Socket{Name: "http", Listener: s.o.HTTP})
	if s.o.HTTPS != nil {
		sockets = append(sockets, systemd.Socket{Name: "https", Listener: s.o.HTTPS})
	}
	if s.o.HTTP3 != nil {
		sockets = append(sockets, systemd.Socket{Name: "http3", Packets: s.o.HTTP3})
	}
	return sockets
}

// StopHTTP3 stops the HTTP/3 server, if there is one, because two processes can't share its socket.
func (s *Servers) StopHTTP3(ctx context.Context) {
	if s.main.udp != nil && drain(ctx, s.main.udp, s.o.StopTimeout, 0) != nil {
		s.o.Logger.Warn(Aborted("http3").Error())
	}
}

// Paused are the TCP servers of an old process, which finish their exchanges.
type Paused struct {
	// Since is when new connections began to wait.
	Since time.Time

	servers       *Servers
	kept          copies
	main, standIn serverGroup
	running       sync.WaitGroup
}

// Pause lets new connections wait in the sockets. The exchanges in progress go on until ctx is done. The caller must call
// Finish.
func (s *Servers) Pause(ctx context.Context) *Paused {
	p := &Paused{servers: s, kept: s.copySockets(), main: serverGroup{tcp: s.main.tcp, named: s.main.named}}
	p.standIn = s.newStandIn(p.kept)
	p.Since = time.Now()
	p.beginStop(ctx, p.main)
	if n := Settle(admitTimeout, func() int { return p.main.tcp.Unforwarded() + p.main.named.Unforwarded() }); n > 0 {
		s.o.Logger.Info("some clients have not sent their requests yet, or download files; quotas won't count later requests", "connections", n)
	}
	return p
}

// StandIn serves new connections until Finish, and returns the server that does so.
func (p *Paused) StandIn() gateway.Aborter {
	p.servers.serveStandIn(p.standIn, p.kept, &p.running)
	return p.standIn
}

// Abort implements gateway.Aborter.
func (p *Paused) Abort(match func(by any, client netip.Addr) bool) int {
	return p.main.Abort(match) + p.standIn.Abort(match)
}

// Connections counts the connections of clients.
func (p *Paused) Connections() int { return p.main.tcpConnections() + p.standIn.tcpConnections() }

// Finish closes the sockets, and waits for all exchanges. ctx must be the context that was passed to Pause.
func (p *Paused) Finish(ctx context.Context) {
	p.beginStop(ctx, p.standIn)
	p.kept.close()
	p.running.Wait()
}

func (p *Paused) beginStop(ctx context.Context, f serverGroup) {
	p.running.Go(func() {
		if err := f.Shutdown(ctx); err != nil && ctx.Err() != nil {
			p.servers.o.Logger.Warn(Aborted("http").Error(), "err", f.Close())
		}
	})
}

// Settle waits until count has returned 0 twice in a row, and returns its last result. It counts polls instead of time, so that
// a process that gets no CPU time doesn't give up early.
func Settle(limit time.Duration, count func() int) (n int) {
	n = count()
	for range limit / settlePoll {
		time.Sleep(settlePoll)
		before := n
		n = count()
		if before == 0 && n == 0 {
			break
		}
	}
	return n
}
