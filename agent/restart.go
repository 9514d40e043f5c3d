package agent

import (
	"context"
	"fmt"
	"time"

	"grapevine/agent/cluster"
	"grapevine/gateway/restart"
)

// This file connects a running node to the package restart. In agent restart, the old process (the predecessor) starts a new one
// (the successor), and passes it the sockets and the data directory. The old process then finishes its requests. old_process.go
// has the old process's side.

// contactTimeout is how long the new process lets connections wait until it has contact with the other nodes.
const contactTimeout = time.Second

// predecessor returns the link to the old process, or nil unless agent restart has started this process.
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

// whyBusy returns why the node can't be restarted now, or "". It implements restart.Options.Busy.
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

// restartFacts returns what the node tells the cluster during a restart. While the old process may still take over again, the
// node reports the lower of the two feature levels. It implements cluster.Options.Restart.
func (a *Agent) restartFacts() (restarting bool, level int) {
	if old := a.config.predecessor(); old.MayReturn() {
		return true, min(old.State().Level, cluster.FeatureLevel)
	}
	return a.restarting.Load(), cluster.FeatureLevel
}

// instructPredecessor keeps the old process informed, for example of drains, while it finishes its requests.
func (a *Agent) instructPredecessor(ctx context.Context) {
	var g restart.Gateway
	if a.gateway != nil {
		g = a.gateway.ForRestart()
	}
	a.config.predecessor().Run(ctx, g)
}

// takeOver waits until the new process has caught up with its cluster, and then makes it the main process of the systemd service.
// It returns false if ctx is done first.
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
