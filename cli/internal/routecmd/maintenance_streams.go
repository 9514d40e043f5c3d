package routecmd

import (
	"context"
	"net/url"
	"sync"
	"time"

	"grapevine/cli/internal/command"
	"grapevine/gateway"
	"grapevine/gateway/spec"
	"grapevine/internal/base/sleep"
	"grapevine/internal/operation/endpoint"
	"grapevine/internal/peer"
)

// windowTimes are the fields of a maintenance that decide how long requests continue or wait.
type windowTimes struct {
	Grace, Hold    spec.Duration
	EndStreams     bool
	DrainPerSecond int64
}

// adviceOnStreams returns what to change if a node's streams would outlast the hold, and otherwise "".
func (w windowTimes) adviceOnStreams(streams int64) string {
	var drain spec.Duration
	if w.DrainPerSecond > 0 {
		drain = spec.Duration((streams-1)/w.DrainPerSecond) * spec.Duration(time.Second)
	}
	switch {
	case streams == 0:
		return ""
	case !w.EndStreams && w.Grace+drain >= w.Hold:
		return "use --end-streams, or a --grace shorter than " + w.Grace.String()
	case drain >= w.Hold:
		return "use a higher drainPerSecond"
	}
	return ""
}

// watchStreams prints one notice as soon as a node has streams that would outlast the hold. It works in the background, so
// that its requests can't delay the wait. The caller must print nothing until stop has returned.
func watchStreams(s *command.Session, nodes []string, cluster string, w windowTimes) (stop func()) {
	if w.Hold == 0 {
		return func() {}
	}
	ctx, cancel := context.WithCancel(s.Context)
	var notice sync.Once
	check := func(_ int, node string) {
		advice := w.adviceOnStreams(openStreams(ctx, s, node, cluster))
		if advice != "" {
			notice.Do(func() {
				s.Say("notice: open WebSockets or event streams would outlast the hold of %s, so held requests will receive 503; %s", w.Hold, advice)
			})
			cancel()
		}
	}
	var watcher sync.WaitGroup
	watcher.Go(func() {
		for sleep.For(ctx, idlePause) {
			peer.Each(nodes, idleCalls, check)
		}
	})
	return func() {
		cancel()
		watcher.Wait()
	}
}

// openStreams counts a cluster's streams on a node. It returns 0 if the node doesn't respond, which waitIdle reports.
func openStreams(ctx context.Context, s *command.Session, node, cluster string) int64 {
	r := command.Request{Endpoint: endpoint.GetCluster.For(cluster)}
	if node != "" {
		r.Query = url.Values{"node": {node}}
	}
	var status gateway.LiveCluster
	if s.Agent.Fetch(ctx, r, &status) != nil {
		return 0
	}
	return status.LongLived
}
