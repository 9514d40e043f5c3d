package agent

import (
	"context"
	"errors"
	"net"
	"sync"
	"time"

	"grapevine/agent/internal/named"
	"grapevine/internal/base/notify"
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

// stopWithStandIn stops the proxy and ends the leases under systemd, which keeps the sockets: connections that nobody accepts
// wait for the next process. A long poll or a gRPC watch can't be told from a slow request, and may take the whole time
// of Drain. So a second server, the stand-in, serves new connections meanwhile. Requests that never end are normal, and
// aborting them is no failure unless Force was called.
func (a *Agent) stopWithStandIn(front fronts, over time.Time) error {
	kept := a.copySockets()
	defer kept.close()
	var err error
	late := a.withStandIn(kept, standInAfter, over, func() {
		var old sync.WaitGroup // systemd waits for an old process too
		old.Go(func() { a.within(a.config.Drain, a.config.predecessor().Stop) })
		err = a.drain(front, a.config.Drain, 0)
		old.Wait()
	})
	var closeErr error
	if err != nil { // after the stand-in has stopped, so that clients repeat these requests at the next process
		closeErr = front.Close()
	}
	if errors.Join(err, late, a.withStandIn(kept, relayedAfter, over, func() { a.closeLeases(over) })) == nil {
		return nil
	}
	if a.isForced() {
		return errors.Join(aborted("http"), closeErr)
	}
	a.logger.Warn(aborted("http").Error())
	return closeErr
}

func (a *Agent) isForced() bool {
	return notify.IsClosed(a.force)
}

// withStandIn calls wait. If that takes longer than after, a stand-in serves the sockets until wait returns. Its own
// requests may take until over, while another stand-in replaces it. The error means that requests of a stand-in were aborted.
func (a *Agent) withStandIn(kept copies, after time.Duration, over time.Time, wait func()) error {
	standIn := a.newStandIn(kept)
	defer standIn.named.Close()
	waiting, waited := context.WithCancel(context.Background())
	var serving sync.WaitGroup
	defer serving.Wait()
	serving.Go(func() {
		if !sleep.For(waiting, after) {
			return
		}
		a.logger.Info("requests are still in progress; serving new connections until they end")
		a.serveStandIn(standIn, kept, &serving)
	})
	began := time.Now()
	wait()
	waited()
	var err, late error
	left := time.Until(over)
	if time.Since(began) >= after && left > standInDrain && !a.isForced() {
		late = a.withStandIn(kept, nextStandInAfter, over, func() { err = a.drain(standIn, left, 0) })
	} else {
		err = a.drain(standIn, standInDrain, 0)
	}
	if err != nil {
		return errors.Join(err, standIn.Close())
	}
	return late
}

func (a *Agent) newStandIn(kept copies) fronts {
	standIn := fronts{tcp: a.newFront(), named: kept.named.Copy()}
	standIn.named.CloseAfterResponses()
	standIn.tcp.CloseAfterResponses()
	return standIn
}

// serveStandIn accepts connections in goroutines of serving, until the stand-in is stopped.
func (a *Agent) serveStandIn(standIn fronts, kept copies, serving *sync.WaitGroup) {
	serve := func(l net.Listener) {
		if err := standIn.tcp.Serve(l); err != nil {
			a.logger.Warn("new connections wait for the next start", "address", l.Addr().String(), "err", errors.Join(err, l.Close()))
		}
	}
	standIn.named.Start()
	if l := a.copySocket(kept.http); l != nil {
		serving.Go(func() { serve(l) })
	}
	if l := a.copySocket(kept.https); l != nil {
		serving.Go(func() { serve(a.gateway.Certificates().Listen(l)) })
	}
}

// copies are second listeners for the proxy's TCP sockets. They stay open when the proxy stops.
type copies struct {
	http, https net.Listener // may be nil
	named       *named.Set
}

func (a *Agent) copySockets() copies {
	return copies{a.copySocket(a.listeners.http), a.copySocket(a.listeners.https), a.named.Copy()}
}

func (s copies) close() {
	_ = s.named.Close() // it has no connections
	for _, l := range []net.Listener{s.http, s.https} {
		if l != nil {
			_ = l.Close() // nothing is lost if this fails
		}
	}
}

// copySocket returns a second listener for the socket of l. It returns nil if l is nil, or if that fails.
func (a *Agent) copySocket(l net.Listener) net.Listener {
	if l == nil {
		return nil
	}
	second, err := socket.Copy(l)
	if err != nil {
		a.logger.Warn("new connections wait for the next start", "address", l.Addr().String(), "err", err)
		return nil
	}
	return second
}
