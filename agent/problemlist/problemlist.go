// Package problemlist decides what is wrong now. It turns the nodes' alarms, their statistics and the outages into one list, which
// agent problems, top, doctor and the dashboard show. It also serves the statistics themselves.
package problemlist

import (
	"time"

	"grapevine/agent/membership"
	"grapevine/agent/service/outageservice"
	"grapevine/agent/stats"
	"grapevine/gateway"
	"grapevine/kv"
)

// Handler serves the statistics and the problems of all nodes. api.Options describes the fields, and which may be nil.
type Handler struct {
	Members *membership.Handler
	Stats   *stats.Collector
	Outages *outageservice.Watcher
	Store   interface {
		View() kv.View
		History(prefix string, since kv.Rev, limit int) ([]kv.Commit, error)
	}
	Gateway interface{ Table() *gateway.Table }
	Now     func() time.Time
	Bound   time.Duration
}
