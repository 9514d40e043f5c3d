package listeners

import (
	"context"
	"errors"
	"net"
	"sync"
	"time"

	"grapevine/internal/base/sleep"
	"grapevine/internal/base/socket"
)

const (
	// standInAfter is how long new connections wait for the end of the proxy before a stand-in serves them.
	standInAfter = time.Second
	// relayedAfter is the same while other nodes finish their requests through this node's tunnels. It is longer than
	// the time that services have to move to another node, because the stand-in can't reach them until then.
	relayedAfter = 6 * time.Second
	// nextStandInAfter is the same for the end of a stand-in. It is longer than a busy listener needs to close.
	nextStandInAfter = 2 * time.Second
	// standInDrain limits the wait for the last stand-in's requests, during which new connections wait again. The server
	// adds two seconds.
	standInDrain = 3 * time.Second
)

// StopWithStandIn replaces Stop under systemd, which keeps the sockets: connections that nobody accepts
// wait for the next process. A long poll or a gRPC watch can't be told from a slow request, and may take the whole
// StopTimeout. So a second server, the stand-in, serves new connections meanwhile. Requests that never end are normal, and
// aborting them is no failure unless ctx is done.
//
// stopOld runs while the servers stop, and closeLeases afterwards. A stand-in also serves while they wait.
func (s *Servers) StopWithStandIn(ctx context.Context, stopOld, closeLeases func()) error {
	over := time.Now().Add(s.o.StopTimeout)
	kept := s.copySockets()
	defer kept.close()
	var err error
	late := s.withStandIn(ctx, kept, standInAfter, over, func() {
		var old sync.WaitGroup
		old.Go(stopOld)
		err = drain(ctx, s.main, s.o.StopTimeout, 0)
		old.Wait()
	})
	var closeErr error
	if err != nil { // after the stand-in has stopped, so that clients repeat these requests at the next process
		closeErr = s.main.Close()
	}
	if errors.Join(err, late, s.withStandIn(ctx, kept, relayedAfter, over, closeLeases)) == nil {
		return nil
	}
	if ctx.Err() != nil {
		return errors.Join(Aborted("http"), closeErr)
	}
	s.o.Logger.Warn(Aborted("http").Error())
	return closeErr
}

// withStandIn calls wait. If that takes longer than after, a stand-in serves the sockets until wait returns. Its own
// requests may take until over, while another stand-in replaces it. The error means that requests of a stand-in were aborted.
func (s *Servers) withStandIn(ctx context.Context, kept copies, after time.Duration, over time.Time, wait func()) error {
	standIn := s.newStandIn(kept)
	defer standIn.named.Close()
	waiting, waited := context.WithCancel(context.Background())
	var serving sync.WaitGroup
	defer serving.Wait()
	serving.Go(func() {
		if !sleep.For(waiting, after) {
			return
		}
		s.o.Logger.Info("requests are still in progress; serving new connections until they end")
		s.serveStandIn(standIn, kept, &serving)
	})
	began := time.Now()
	wait()
	waited()
	var err, late error
	left := time.Until(over)
	if time.Since(began) >= after && left > standInDrain && ctx.Err() == nil {
		late = s.withStandIn(ctx, kept, nextStandInAfter, over, func() { err = drain(ctx, standIn, left, 0) })
	} else {
		err = drain(ctx, standIn, standInDrain, 0)
	}
	if err != nil {
		return errors.Join(err, standIn.Close())
	}
	return late
}

func (s *Servers) newStandIn(kept copies) serverGroup {
	standIn := serverGroup{tcp: s.newTCPServer(), named: kept.named.Copy()}
	standIn.closeAfterResponses()
	return standIn
}

// serveStandIn accepts connections in goroutines of serving, until the stand-in is stopped.
func (s *Servers) serveStandIn(standIn serverGroup, kept copies, serving *sync.WaitGroup) {
	serve := func(l net.Listener) {
		if err := standIn.tcp.Serve(l); err != nil {
			s.o.Logger.Warn("new connections wait for the next start", "address", l.Addr().String(), "err", errors.Join(err, l.Close()))
		}
	}
	standIn.named.Start()
	if l := s.copySocket(kept.http); l != nil {
		serving.Go(func() { serve(l) })
	}
	if l := s.copySocket(kept.https); l != nil {
		serving.Go(func() { serve(s.o.Gateway.Certificates().Listen(l)) })
	}
}

// copies are second listeners for the proxy's TCP sockets. They stay open when the proxy stops.
type copies struct {
	http, https net.Listener // may be nil
	named       *Named
}

func (s *Servers) copySockets() copies {
	return copies{s.copySocket(s.o.HTTP), s.copySocket(s.o.HTTPS), s.o.Named.Copy()}
}

func (c copies) close() {
	_ = c.named.Close() // it has no connections
	for _, l := range []net.Listener{c.http, c.https} {
		if l != nil {
			_ = l.Close() // nothing is lost if this fails
		}
	}
}

// copySocket returns a second listener for the socket of l. It returns nil if l is nil, or if that fails.
func (s *Servers) copySocket(l net.Listener) net.Listener {
	if l == nil {
		return nil
	}
	second, err := socket.Copy(l)
	if err != nil {
		s.o.Logger.Warn("new connections wait for the next start", "address", l.Addr().String(), "err", err)
		return nil
	}
	return second
}
