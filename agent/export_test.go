package agent

import (
	"time"

	"grapevine/agent/cluster"
)

// KeepSubscriptions shortens the time for which a stop keeps subscriptions open.
func (a *Agent) KeepSubscriptions(d time.Duration) { a.keepSubscriptions = d }

// Cluster lets a test write keys that the API refuses.
func (a *Agent) Cluster() *cluster.Node { return a.cluster }

// StatusText returns what the node reports to systemd.
func (a *Agent) StatusText() string { return a.statusText() }
