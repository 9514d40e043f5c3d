package restart

import (
	"context"
	"os"
	"sync"
	"time"

	"grapevine/internal/base/sleep"
)

const (
	// A successor has minStart to accept connections, and more with a large store or on a slow machine.
	minStart     = 10 * time.Second
	startPerKey  = 500 * time.Microsecond
	checksPerTry = 3
	// maxStart limits the growth of that time while a stand-in serves.
	maxStart = 5 * time.Minute
	// MeetTimeout is how long a successor that serves waits for its cluster before it is ready all the same.
	MeetTimeout = 10 * time.Second
	// releaseTimeout is how long new connections wait for this process to close its data directory.
	releaseTimeout = 10 * time.Second
	// orphanTimeout limits the wait for exchanges once the successor has ended. systemd starts no new process until this one
	// has exited too, and nobody accepts connections meanwhile.
	orphanTimeout = 3 * time.Second
	// maxSpread is the time over which the last subscriptions are ended.
	maxSpread = 5 * time.Second
)

// Node is the node in the old process. Its methods are called in this order.
type Node interface {
	// Prepare does what takes long while the node still serves. Resume undoes it, and ends the sequence.
	Prepare(ctx context.Context)
	Resume()
	// Sockets returns copies of the proxy's sockets, with the names of their listeners. The node can still be stopped as usual.
	Sockets() ([]*os.File, error)
	// StopAccepting lets new connections wait, and returns since when they do.
	StopAccepting() time.Time
	// Release closes the API, the cluster and the data directory. keys is the size of the configuration.
	Release() (state State, keys int)
	// StandIn serves new connections with the last table until Finish. It is called at most once, possibly during Release.
	StandIn()
	// Obey is called from another goroutine, also during Finish.
	Obey(Orders) Report
	// Finish waits for the exchanges, and aborts them when ctx is done. When it receives a time from unsubscribe, it spreads
	// the ends of subscriptions over that time.
	Finish(ctx context.Context, unsubscribe <-chan time.Duration)
}

// Handover is a restart whose checks have passed.
type Handover struct {
	o                Options
	drain, checkTook time.Duration
	outcome          chan outcome // has room for the first one

	node    Node
	standIn func()
	sockets []*os.File
	state   State
	limit   time.Duration // for each step of a successor's start
}

type outcome struct {
	done Restarted
	err  error
}

// answer gives the command its result, unless it has one.
func (h *Handover) answer(done Restarted, err error) {
	select {
	case h.outcome <- outcome{done, err}:
	default:
	}
}

// Run hands the node over, and returns when its exchanges have ended. ctx is done when the service must stop. If released is
// false, the node still serves, but after an error the caller must stop it.
func (h *Handover) Run(ctx context.Context, node Node) (released bool, err error) {
	defer h.answer(Restarted{}, errStopping)
	h.node = node
	h.standIn = sync.OnceFunc(node.StandIn)
	h.o.Logger.Info("agent is restarting", "program", h.o.Process.path, "drain", h.drain.String())
	node.Prepare(ctx)
	busy := h.o.awaitCalm(ctx) // a maintenance may have begun meanwhile
	if ctx.Err() != nil {
		return false, nil
	}
	if busy != nil {
		node.Resume()
		h.answer(Restarted{}, busy)
		return false, nil
	}
	h.sockets, err = node.Sockets()
	if err != nil {
		h.answer(Restarted{}, failure(Failed, "the sockets can't be passed on, so the node exits, and its supervisor starts it again: %v", err))
		return false, err
	}
	paused := node.StopAccepting()
	h.release()
	s := h.replace(ctx, paused)
	for _, socket := range h.sockets {
		socket.Close()
	}
	h.finish(ctx, s)
	return true, nil
}

func (h *Handover) release() {
	var watching sync.WaitGroup
	defer watching.Wait()
	releasing, released := context.WithCancel(context.Background())
	defer released()
	watching.Go(func() {
		if sleep.For(releasing, releaseTimeout) {
			h.o.Logger.Error("the data directory is not closed yet; serving the last table meanwhile")
			h.standIn()
		}
	})
	state, keys := h.node.Release()
	state.PID = os.Getpid()
	state.Path = h.o.Process.path
	state.Version = h.o.Process.version
	state.Drain = h.drain
	state.StopTimeout = h.o.StopTimeout
	for _, socket := range h.sockets {
		state.Sockets = append(state.Sockets, socket.Name())
	}
	h.state = state
	h.limit = minStart + time.Duration(keys)*startPerKey + checksPerTry*h.checkTook
}

// replace starts the installed program, or else the old one. It returns nil if the service must stop before either is ready.
func (h *Handover) replace(ctx context.Context, paused time.Time) *successor {
	installed := h.state.Path
	s, err := h.try(ctx, installed, nil)
	if err == nil {
		done := Restarted{OldVersion: h.state.Version, Version: s.version, OldPID: h.state.PID, PID: s.process.Pid}
		done.PauseMs = s.servedAt.Sub(paused).Milliseconds()
		h.answer(done, nil)
		return s
	}
	s, second := h.try(ctx, runningProgram, err)
	if second == nil {
		h.answer(Restarted{}, failure(Failed, "%s has not taken over, so version %s serves again: %v", installed, h.state.Version, err))
		return s
	}
	if ctx.Err() != nil {
		return nil
	}
	h.standIn()
	h.answer(Restarted{}, failure(Failed, "%s has not taken over: %v\nThe old program has not started either: %v\n"+
		"The node serves its last table, without its API and its cluster, and tries again until you have corrected the fault.", installed, err, second))
	return h.keepTrying(ctx)
}

func (h *Handover) keepTrying(ctx context.Context) *successor {
	pause := sleep.Backoff{Least: time.Second, Most: 10 * time.Second}
	for pause.Wait(ctx) == nil {
		var s *successor
		err := h.o.Process.check(ctx) // somebody may have installed another program
		if err == nil {
			s, err = h.try(ctx, h.state.Path, nil)
		}
		if err != nil {
			s, err = h.try(ctx, runningProgram, err)
		}
		if err == nil {
			return s
		}
		h.limit = min(2*h.limit, maxStart) // the start may only be slow, and no connection waits for it now
	}
	return nil
}

// try makes a program the main process of the service. instead is the error of the installed program, if path is the old one.
func (h *Handover) try(ctx context.Context, path string, instead error) (*successor, error) {
	if ctx.Err() != nil {
		return nil, errStopping
	}
	state := h.state
	if instead != nil {
		state.Failure = instead.Error()
	}
	s, err := h.o.Process.start(path, state, h.sockets, h.node.Obey)
	if err == nil {
		err = s.await(s.serving, h.limit)
	}
	if err == nil {
		err = s.await(s.ready, h.limit+MeetTimeout)
	}
	if err != nil {
		h.o.Logger.Error("the new process has failed", "program", path, "err", err)
		return nil, err
	}
	if err := h.o.Manager.Transfer(s.process.Pid); err != nil {
		h.o.Logger.Error("the service manager may not know the new process, and then restarts the service when this one exits", "err", err)
	}
	s.link.send(message{Main: true})
	if ctx.Err() != nil {
		s.link.send(message{Stop: true})
	}
	h.o.Logger.Info("a new process serves; finishing the requests in progress", "pid", s.process.Pid, "version", s.version)
	return s, nil
}

// finish gives the exchanges the time of the drain. A stop shortens it, and so does the end of s, which may be nil.
func (h *Handover) finish(ctx context.Context, s *successor) {
	var limits sync.WaitGroup
	defer limits.Wait()
	finishing, abort := context.WithCancel(context.Background())
	defer abort()
	unsubscribe := make(chan time.Duration)
	limitAfter := func(event <-chan struct{}, limit, spread time.Duration) {
		limits.Go(func() {
			if !sleep.On(finishing, event) {
				return
			}
			defer time.AfterFunc(limit, abort).Stop()
			select {
			case unsubscribe <- spread:
			case <-finishing.Done():
			}
			<-finishing.Done()
		})
	}
	spread := min(h.drain/10, maxSpread)
	draining, cancel := context.WithTimeout(context.Background(), h.drain-spread)
	defer cancel()
	limitAfter(draining.Done(), spread, spread)
	limitAfter(ctx.Done(), h.o.StopTimeout, 0)
	if s != nil {
		defer s.close()
		limitAfter(s.wantsStop, h.o.StopTimeout, 0)
		limitAfter(s.gone, min(h.o.StopTimeout, orphanTimeout), 0)
	}
	h.node.Finish(finishing, unsubscribe)
}
