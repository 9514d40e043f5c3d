// Package discovery keeps the instances of services up to date that another system lists: Kubernetes, DNS, Consul or
// Docker. Each system has its own package, which implements [Source].
package discovery

import (
	"context"
	"time"

	"grapevine/internal/base/reach"
	"grapevine/internal/base/sleep"
)

// MaxInstances is the maximum length of one service's list. A source reports a longer list as an error.
const MaxInstances = 10_000

// SettleTime is how long Consul's agents may take to register their services again, in clusters with up to 256 nodes.
const SettleTime = 2 * time.Minute

// Status says whether an instance gets requests.
type Status uint8

const (
	Healthy   Status = iota
	Degraded         // used only if no instance is healthy
	Draining         // is about to stop; used only if no other instance can be
	Unhealthy        // listed, but never used
)

// Instance is one copy of a service.
type Instance struct {
	// ID names the instance for operators, such as a pod's name. It is unique within a list, and does not change. It is
	// empty if it depends on an address that is unknown.
	ID string
	// Host is an IP address without brackets. It is empty if the lookup of Hostname has failed.
	Host string
	// Hostname is the name that was looked up for Host, if any.
	Hostname string
	Port     uint16
	// Scheme is http or https if the source knows it, and otherwise empty.
	Scheme string
	// Weight is the share of the requests, relative to the others; 0: none.
	Weight int
	// Priority orders groups of instances. One with a higher number is used only if none with a lower number is usable.
	Priority        uint16
	Region, Version string
	Status          Status
}

// IsUnresolved reports whether the lookup of the instance's hostname has failed.
func (i Instance) IsUnresolved() bool { return i.Host == "" && i.Hostname != "" }

// Report receives either the complete list of a service, sorted by ID, or the reason why it is unknown. An empty list
// without an error means that the source knows the service to have no instances. With [EntryErrors], the list is valid too,
// even if it is empty. The receiver keeps the list. Report must not block, or call the source.
type Report func(list []Instance, err error)

// Source watches services in one system. T selects a service. A Source is safe for concurrent use.
type Source[T comparable] interface {
	// Watch returns immediately. It calls report, one call at a time, with the first result, with each change, with each
	// failure, and with the list after a failure has ended. It may repeat a result. No call follows the return of stop.
	Watch(target T, report Report) (stop func())
	// Close ends all watches and waits for their goroutines.
	Close()
}

// Follow calls session until ctx is done or failed returns false. A session reads the complete state of a source and then
// its changes, until an error. The pauses between sessions grow to 3 s, unless a session lasts.
func Follow(ctx context.Context, session func(context.Context) error, failed func(error) (again bool)) {
	var backoff reach.Backoff
	for {
		began := time.Now()
		err := session(ctx)
		if ctx.Err() != nil || !failed(err) {
			return
		}
		backoff.Held(time.Since(began))
		if !sleep.For(ctx, backoff.Pause()) {
			return
		}
	}
}
