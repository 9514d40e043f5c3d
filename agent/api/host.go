package api

import (
	"log/slog"
	"sync/atomic"
	"time"

	"grapevine/gateway"
	"grapevine/gateway/spec"
	"grapevine/kv"
)

// host is what the handlers of features may use of the API that serves them.
type host struct {
	logger *slog.Logger
	// name returns the name of the node, and now the cluster's time as far as it is known.
	name func() string
	now  func() time.Time
	view func() kv.View
	// table returns the live table, or nil if the node runs no gateway.
	table func() *gateway.Table
	// gateways returns the members that run a gateway and have not left.
	gateways func() []gatewayState
	// closing is closed when the API ends its streams.
	closing <-chan struct{}
	// waitBound is the default time limit for a receipt.
	waitBound time.Duration

	// These are fields of api.Options, and may be nil.
	clocksAhead func() (nodes string, many bool)
	lowestLevel func() int
	readable    func(key string, parts ...spec.Newer) error

	// catchUp returns when the store has everything that was committed before.
	catchUp func(*call) error
	// requestedView returns the view that the parameters at, atLeast and consistency ask for.
	requestedView func(*call) (kv.View, error)
	// timeToStore returns the cluster's time, for a request whose effect depends on it.
	timeToStore func(*call) (time.Time, error)
	// write executes a transaction with all checks and notices, and waits for its receipt. propose only checks and executes it.
	write   func(*call, kv.Txn) (writeResult, error)
	propose func(c *call, t kv.Txn, dryRun bool) (kv.Result, error)
	// await waits until a share of the nodes serves a revision.
	await func(*call, kv.Rev, Share) Applied

	variables atomic.Pointer[variables] // of the latest files
}

// gatewayState describes a member. Its status is as in GET /v1/members.
type gatewayState struct {
	id, name, status string
	alive            bool
}
