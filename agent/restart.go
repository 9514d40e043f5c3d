package agent

import (
	"context"
	"fmt"
	"time"

	"grapevine/agent/cluster"
	"grapevine/gateway/restart"
)

// This file connects a running node to package restart. old_process.go has what the node does once a restart has begun.

// contactTimeout is how long a successor lets connections wait until it knows the other nodes.
const contactTimeout = time.Second

// predecessor returns nil unless a restart has started this process.
func (c *Config) predecessor() *restart.Predecessor {
	if c.Process == nil {
		return nil
	}
	return c.Process.Predecessor
}

func (a *Agent) newRestarter() *restart.Restarter {
	return restart.New(restart.Options{
		Process: a.config.Process, Manager: a.config.Manager, InMemory: a.dir == nil, Busy: a.whyBusy, StopTimeout: a.config.Drain, Logger: a.logger,
	})
}

// whyBusy implements restart.Options.Busy.
func (a *Agent) whyBusy() string {
	if !a.announced.Load() {
		return "it is still starting; try again when agent status says that it is ready"
	}
	if err := a.store.Disk().Problem(); err != nil {
		return fmt.Sprintf("its latest changes may be only in memory (%v); repair the disk first", err)
	}
	if a.gateway == nil {
		return ""
	}
	if n := a.gateway.ForRestart().Waiting(a.proxy.Abort); n > 0 {
		return fmt.Sprintf("requests are held or queued (%d now), and the old process wouldn't learn of new destinations; try again after the maintenance or the peak", n)
	}
	return ""
}

// sharesSockets reports whether another process will serve the proxy's sockets if this one closes them.
func (a *Agent) sharesSockets() bool {
	return a.handedOver.Load() || a.config.predecessor().MayReturn()
}

// restartFacts implements cluster.Options.Restart.
func (a *Agent) restartFacts() (restarting bool, level int) {
	if old := a.config.predecessor(); old.MayReturn() {
		return true, min(old.State().Level, cluster.FeatureLevel)
	}
	return a.restarting.Load(), cluster.FeatureLevel
}

// instructPredecessor runs while the old process finishes its exchanges.
func (a *Agent) instructPredecessor(ctx context.Context) {
	var g restart.Gateway
	if a.gateway != nil {
		g = a.gateway.ForRestart()
	}
	a.config.predecessor().Run(ctx, g)
}

// takeOver makes a successor the main process of its service. It returns false if ctx is done first.
func (a *Agent) takeOver(ctx context.Context) bool {
	meeting, cancel := context.WithTimeout(ctx, restart.MeetTimeout)
	defer cancel()
	awaitStart(meeting, a.waiting, func(string) {})
	if ctx.Err() != nil || !a.config.predecessor().TakeOver(ctx) {
		return false
	}
	if err := a.config.Manager.Resume(); err != nil {
		a.logger.Warn("the service manager may not have the present sockets", "err", err)
	}
	if a.cluster != nil {
		a.cluster.TellFacts()
	}
	return true
}
