package rate

import (
	"context"
	"time"

	"grapevine/internal/base/sleep"
)

// realmsSince is the first feature level whose nodes include the realm of a caller in the keys of shared counts.
const realmsSince = 3

// followLevel keeps p.allKnowRealms up to date until ctx is done. lowest returns the lowest feature level of all nodes.
func (p *Policies) followLevel(ctx context.Context, lowest func() int) {
	for {
		level, pause := lowest(), UpdateEvery
		if level == 0 { // usually this node is entering the cluster, and is about to get requests
			pause = 50 * time.Millisecond
		}
		p.allKnowRealms.Store(level >= realmsSince)
		if !sleep.For(ctx, pause) {
			return
		}
	}
}

// leveled is implemented by Peers that may include nodes of earlier releases.
type leveled interface{ LowestLevel() int }
