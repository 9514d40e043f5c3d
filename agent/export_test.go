package agent

import "time"

// KeepSubscriptions shortens the time for which a stop keeps subscriptions open.
func (a *Agent) KeepSubscriptions(d time.Duration) { a.keepSubscriptions = d }
