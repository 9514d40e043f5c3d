package agent

import (
	"context"
	"sync"
)

// tasks are the goroutines of a running node.
type tasks struct {
	// The group node ends before the store is closed. The group proxy lasts longer, because the old process still needs it for its
	// last requests after agent restart.
	node, proxy *group
	stopLogging func()
}

// group is a set of goroutines that are stopped together. When any of them returns, the node shuts down.
type group struct {
	sync.WaitGroup
	ended chan error // the first result; later ones are dropped
	ctx   context.Context
	stop  context.CancelFunc
}

func newGroup(ended chan error) *group {
	ctx, stop := context.WithCancel(context.Background())
	return &group{ended: ended, ctx: ctx, stop: stop}
}

// start runs a part in a goroutine, and sends its result to ended.
func (g *group) start(part func() error) {
	g.Go(func() {
		err := part()
		select {
		case g.ended <- err:
		default:
		}
	})
}

// run starts a part that ends when stop is called.
func (g *group) run(part func(context.Context) error) {
	g.start(func() error { return part(g.ctx) })
}
