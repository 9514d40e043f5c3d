package gossip

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/internal/testing/memnet"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
	"grapevine/kv/ephemeral"
)

// scene is one run with many nodes. Some are dead but not yet detected, and some lose a fifth of what they send
// and receive.
type scene struct {
	size        int
	seed        uint64
	link        time.Duration // the mean delay; each packet takes 0.6 to 1.4 times as long
	dead, lossy float64
	changes     int
	broadcast   bool // also measure memberlist's broadcast
	// real uses the real memberlist, which is expensive, and adds faults at the end.
	real bool
}

// lossyShare is the share of packets that a lossy node loses. A stream then waits for TCP's minimum timeout.
const (
	lossyShare    = 0.2
	minResend     = 200 * time.Millisecond
	changeSpacing = 500 * time.Millisecond
	// sceneEnds is the time by which every change must have reached all nodes.
	sceneEnds = 3 * time.Second
)

// outcome has the measurements of a scene. Times are from the commit on the sending node until another node has
// applied it, for every change and living node.
type outcome struct {
	operators, owned, rumors  []time.Duration
	missing, rumorsMissing    int
	messages, bytes           float64 // per living node, for one change of each kind
	rumorMessages, rumorBytes float64 // the same for memberlist's broadcast
	idle                      float64 // bytes per second and node
	pulls                     uint64
	joined                    time.Duration // with the real memberlist: time until all nodes knew each other
}

// arrivals records when each change was made and when it reached each node.
type arrivals struct {
	mu    sync.Mutex // guards all below
	made  map[string]time.Time
	times []time.Duration
}

func (a *arrivals) make(what string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.made[what] = time.Now()
}

func (a *arrivals) arrive(what string, at time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if made, known := a.made[what]; known {
		a.times = append(a.times, at.Sub(made))
	}
}

func newArrivals() *arrivals { return &arrivals{made: map[string]time.Time{}} }

func newPicker(n *node) *rand.Rand { return rand.New(rand.NewPCG(uint64(n.index), 99)) }

// play runs the scene and returns its measurements.
func (s scene) play(t *testing.T) (out outcome) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		network := memnet.New(s.seed)
		network.SetDelay(s.link*6/10, s.link*14/10)
		network.SetRetransmit(minResend)
		c := newCluster("one", network)
		c.log = slog.New(slog.DiscardHandler)
		o := withOwners(c)
		if !s.real {
			c.key = nil
			c.onRoster()
		}
		defer c.close()
		for range s.size {
			c.add(t)
		}
		for _, n := range c.nodes {
			n.start(t)
		}
		if s.real {
			out.joined = c.joinAll(t)
		}
		<-time.After(dialWait + 2*time.Second) // wait until all are connected
		c.leader().write(t, kv.Put("gateway/routes/first", nil))
		c.wantSame(t, time.Minute)
		<-time.After(2 * time.Second)
		living := s.perform(t, o, &out)
		if s.real {
			out.idle = 0 // the nodes were not idle, because memberlist was spreading joins and deaths; see TestIdleCost
			s.disturb(t, o, living)
		}
	})
	return out
}

// perform makes the changes, and returns the living nodes.
func (s scene) perform(t *testing.T, o *owners, out *outcome) (living []*node) {
	c := o.cluster
	ctx, stop := context.WithCancel(context.Background())
	var watchers sync.WaitGroup
	defer watchers.Wait()
	defer stop()
	living = s.strike(c)
	r := rand.New(rand.NewPCG(s.seed, 5))
	var chosen []*node // the node that makes each change
	for range s.changes {
		chosen = append(chosen, living[r.IntN(len(living))])
	}
	o.found(t, living, chosen)
	<-time.After(sceneEnds)
	operators, owned, rumors := newArrivals(), newArrivals(), newArrivals()
	told := map[*node]*rumor{}
	for _, n := range living {
		watchers.Go(func() { watchStore(ctx, n, operators) })
		watchers.Go(func() { watchOwned(ctx, n, chosen, owned) })
		if s.broadcast {
			r, err := newRumor(n, s.size, func(_ *node, what string, at time.Time) { rumors.arrive(what, at) })
			if err != nil {
				t.Fatal(err)
			}
			told[n] = r
			defer r.close()
		}
	}
	out.idle = s.measureIdle(living)
	before := sentBy(living)
	for i, owner := range chosen {
		change := fmt.Sprintf("%-300d", i)
		commit := c.leader().resolve(t, kv.Put("gateway/routes/shop", fmt.Appendf(nil, "%-300d", i)))
		operators.make(commit.Rev.String())
		if err := c.leader().store.Merge(commit); err != nil {
			t.Fatal(err)
		}
		owned.make(string(instanceKey(owner, i)))
		o.put(t, owner, i, change)
		if s.broadcast {
			rumors.make(change)
			told[owner].tell(change)
		}
		<-time.After(changeSpacing)
	}
	after := sentBy(living)
	<-time.After(sceneEnds)
	stop()
	watchers.Wait()
	want := s.changes * len(living)
	out.operators, out.owned, out.rumors = operators.times, owned.times, rumors.times
	out.missing = 2*want - len(out.operators) - len(out.owned)
	if s.broadcast {
		out.rumorsMissing = want - len(out.rumors)
	}
	each := float64(len(living) * s.changes)
	quiet := out.idle * changeSpacing.Seconds()
	out.messages = float64(after.Packets+after.Writes-before.Packets-before.Writes) / each
	out.bytes = float64(after.Bytes-before.Bytes)/each - quiet
	for _, r := range told {
		out.rumorMessages += float64(r.packets.Load()) / each
		out.rumorBytes += float64(r.bytes.Load()) / each
	}
	out.messages -= out.rumorMessages // approximate, because some are sent after the count
	out.bytes -= out.rumorBytes
	for _, n := range living {
		out.pulls += n.peer.Counts().Pulls
	}
	return living
}

// strike makes some nodes dead and some lossy, but never the leader.
func (s scene) strike(c *cluster) (living []*node) {
	r := rand.New(rand.NewPCG(s.seed, 3))
	order := r.Perm(s.size - 1)
	dead := int(s.dead*float64(s.size) + 0.5)
	lossy := int(s.lossy*float64(s.size) + 0.5)
	for i, at := range order {
		n := c.nodes[at+1]
		switch {
		case i < dead:
			c.net.Host(n.ip).PowerOff()
			continue
		case i < dead+lossy:
			c.net.Host(n.ip).SetLoss(lossyShare)
		}
		living = append(living, n)
	}
	return append(living, c.leader())
}

func (s scene) measureIdle(living []*node) float64 {
	const during = 5 * time.Second
	before := sentBy(living)
	<-time.After(during)
	return float64(sentBy(living).Bytes-before.Bytes) / float64(len(living)) / during.Seconds()
}

func sentBy(nodes []*node) (sum memnet.Sent) {
	for _, n := range nodes {
		sent := n.cluster.net.Host(n.ip).Sent()
		sum.Packets += sent.Packets
		sum.Writes += sent.Writes
		sum.Bytes += sent.Bytes
	}
	return sum
}

func watchStore(ctx context.Context, n *node, a *arrivals) {
	for last := n.store.View().Rev(); ; {
		changed := n.store.Changed()
		for now := n.store.View().Rev(); last.Rev < now.Rev; {
			last = kv.Rev{Epoch: now.Epoch, Rev: last.Rev + 1}
			a.arrive(last.String(), time.Now())
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

// found begins an incarnation on the chosen nodes, and makes all nodes treat them as alive.
func (o *owners) found(t *testing.T, living, chosen []*node) {
	for _, owner := range chosen {
		if o.own[owner] == nil {
			o.begin(t, owner)
		}
		for _, n := range living {
			n.store.SetOwner(kv.OwnerID(owner.id()), ephemeral.Active)
		}
	}
}

// watchOwned records when a node shows the instances that the chosen nodes announce, one each.
func watchOwned(ctx context.Context, n *node, chosen []*node, a *arrivals) {
	missing := map[kv.Key]bool{}
	for i, owner := range chosen {
		missing[instanceKey(owner, i)] = true
	}
	for {
		changed, view := n.store.OwnerChanged(), n.store.View()
		for key := range missing {
			if _, there := view.Get(key); there {
				delete(missing, key)
				a.arrive(string(key), time.Now())
			}
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

// quantile returns a quantile of sorted times.
func quantile(times []time.Duration, q float64) time.Duration {
	if len(times) == 0 {
		return 0
	}
	return times[min(int(q*float64(len(times))), len(times)-1)]
}

// table logs the combined measurements of several scenes, one line per kind of change.
func table(t *testing.T, name string, outs []outcome) (worst time.Duration) {
	t.Helper()
	var sum outcome
	for _, o := range outs {
		sum.operators = append(sum.operators, o.operators...)
		sum.owned = append(sum.owned, o.owned...)
		sum.rumors = append(sum.rumors, o.rumors...)
		sum.missing += o.missing
		sum.rumorsMissing += o.rumorsMissing
		sum.messages += o.messages / float64(len(outs))
		sum.bytes += o.bytes / float64(len(outs))
		sum.rumorMessages += o.rumorMessages / float64(min(len(outs), compared))
		sum.rumorBytes += o.rumorBytes / float64(min(len(outs), compared))
		sum.idle += o.idle / float64(len(outs))
		sum.pulls += o.pulls
	}
	t.Logf("%s: %d seeds; per node %.1f messages and %.0f bytes for a change of each kind, memberlist's %.1f and %.0f; %.0f B/s idle; %d pulls",
		name, len(outs), sum.messages, sum.bytes, sum.rumorMessages, sum.rumorBytes, sum.idle, sum.pulls)
	for _, line := range []struct {
		what    string
		times   []time.Duration
		missing int
	}{
		{"operators' keys", sum.operators, sum.missing}, {"a node's own keys", sum.owned, 0}, {"memberlist's broadcast", sum.rumors, sum.rumorsMissing},
	} {
		if len(line.times) == 0 {
			continue
		}
		slices.Sort(line.times)
		t.Logf("  %-24s %8d deliveries, %d missing: p50 %v, p99 %v, max %v", line.what, len(line.times), line.missing,
			quantile(line.times, 0.5).Round(100*time.Microsecond), quantile(line.times, 0.99).Round(100*time.Microsecond), line.times[len(line.times)-1].Round(100*time.Microsecond))
		if line.what != "memberlist's broadcast" {
			worst = max(worst, quantile(line.times, 0.99))
		}
	}
	if sum.missing > 0 {
		t.Errorf("%s: %d deliveries are missing", name, sum.missing)
	}
	if sum.idle > 1024 {
		t.Errorf("%s: %.0f B/s idle", name, sum.idle)
	}
	return worst
}

// compared is the number of seeds that also measure memberlist's broadcast.
const compared = 3

// scaleGoals are the times within which a change must reach 99 % of the nodes.
var scaleGoals = []struct {
	name string
	link time.Duration
	goal time.Duration
}{{"LAN, 0.5 ms", 500 * time.Microsecond, 100 * time.Millisecond}, {"30 ms links", 30 * time.Millisecond, 300 * time.Millisecond}}

// TestPitfall22AThousandNodes checks the limits for a thousand nodes, of which 1 % are dead and 1 % lose a fifth
// of all packets. GRAPEVINE_SCALE is the number of seeds. Without it, the test uses fifty nodes.
func TestPitfall22AThousandNodes(t *testing.T) {
	size, seeds := 50, 1
	if raceEnabled || testutil.Short() {
		size = 20
	}
	if n, err := strconv.Atoi(os.Getenv("GRAPEVINE_SCALE")); err == nil {
		size, seeds = 1000, n
	}
	for _, tt := range scaleGoals {
		t.Run(tt.name, func(t *testing.T) {
			var outs []outcome
			for seed := range uint64(seeds) {
				s := scene{size: size, seed: seed + 1, link: tt.link, dead: 0.01, lossy: 0.01, changes: 5, broadcast: seed < compared}
				outs = append(outs, s.play(t))
				if seeds > 1 { // a thousand nodes take a minute, so log each result at once
					table(t, fmt.Sprintf("up to seed %d", seed+1), outs)
				}
			}
			if p99 := table(t, fmt.Sprintf("%d nodes, %s", size, tt.name), outs); p99 > tt.goal {
				t.Errorf("p99 %v, goal %v", p99, tt.goal)
			}
		})
	}
}
