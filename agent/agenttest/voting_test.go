package agenttest_test

import (
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"grapevine/agent/agenttest"
	"grapevine/agent/nodeauth"
	"grapevine/internal/testing/memnet"
	"grapevine/internal/testing/testseed"
	"grapevine/internal/testing/testutil"
)

// Writes succeed while a majority of the voters is alive, whatever the size of the values, and in whatever order
// nodes join, crash, restart and lose their disks.
func TestWritesWhileNodesJoinAndCrash(t *testing.T) {
	testutil.Slow(t)
	runs, steps := uint64(1), 10
	if os.Getenv("GRAPEVINE_LONG") != "" {
		runs, steps = 15, 40
	}
	for seed := range testseed.Each(t, runs) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			inFakeTime(t, func(t *testing.T) { newChurn(t, seed).run(steps) })
		})
	}
}

// churn is a cluster in which nodes join, crash and restart at random.
type churn struct {
	*agenttest.Simulation
	t      *testing.T
	random *rand.Rand
	token  nodeauth.Token
	writes int
	done   []string // log of the steps
}

func newChurn(t *testing.T, seed uint64) *churn {
	network := memnet.New(seed)
	network.SetDelay(200*time.Microsecond, 2*time.Millisecond)
	l := &churn{Simulation: agenttest.NewSimulation(t, network, "10.0.0"), t: t, random: rand.New(rand.NewPCG(seed, 15))}
	l.History = int64(4 << (10 + l.random.IntN(5))) // 4 KiB to 64 KiB
	l.Grow(1, "voter")
	l.token = l.Nodes[0].Token("voter")
	return l
}

func (l *churn) run(steps int) {
	defer func() {
		if l.t.Failed() {
			l.t.Log(strings.Join(l.done, "; "))
		}
	}()
	l.write(5 + l.random.IntN(60))
	for range steps {
		l.step()
		l.write(1 + l.random.IntN(10))
		<-time.After(time.Duration(l.random.Int64N(int64(20 * time.Second))))
	}
}

const mostNodes = 5

func (l *churn) step() {
	node := l.Nodes[l.random.IntN(len(l.Nodes))]
	switch kind := l.random.IntN(4); {
	case !node.Up() && kind == 0:
		l.note("%s comes back without its disk", node.Name)
		node.Wipe(l.token).Start()
	case !node.Up():
		l.note("%s comes back", node.Name)
		node.Start()
	case kind < 2 && len(l.Nodes) < mostNodes:
		n := l.Add().Joins(l.token)
		l.note("%s joins", n.Name)
		n.Start()
	case l.canLose(node):
		l.note("%s dies", node.Name)
		node.Crash()
	}
}

// canLose reports whether a majority of the voters stays alive without a node.
func (l *churn) canLose(node *agenttest.Simulated) bool {
	leader := l.Leader()
	if leader == nil {
		return false
	}
	ctx, cancel := within(time.Second)
	defer cancel()
	peers, err := leader.Cluster.Peers(ctx)
	if err != nil {
		return false
	}
	voters, left := 0, 0
	for _, p := range peers {
		if p.Role != "voter" {
			continue
		}
		voters++
		if slices.ContainsFunc(l.Nodes, func(n *agenttest.Simulated) bool { return n.ID == p.ID && n.Up() && n != node }) {
			left++
		}
	}
	return voters > 2 && left > voters/2
}

// write writes n values, each on a random running node that has joined.
func (l *churn) write(n int) {
	l.t.Helper()
	for range n {
		node := l.Nodes[l.random.IntN(len(l.Nodes))]
		if !node.Up() || node.Cluster.NodeState().Cluster == "" {
			continue
		}
		l.writes++
		value := strings.Repeat("x", 1<<l.random.IntN(15))
		if _, err := node.Set(fmt.Sprintf("app/k%d", l.random.IntN(20)), value, 20*time.Second); err != nil {
			l.t.Fatalf("write %d, of %d bytes through %s: %v", l.writes, len(value), node.Name, err)
		}
	}
}

func (l *churn) note(what string, args ...any) { l.done = append(l.done, fmt.Sprintf(what, args...)) }

// A learner hears from no voter during an election, so only gossip can tell it that a majority is alive.
func TestWriteOnALearnerWaitsForASlowElection(t *testing.T) {
	testutil.Slow(t)
	inFakeTime(t, func(t *testing.T) {
		s := agenttest.NewSimulation(t, memnet.New(1), "10.0.0")
		s.Grow(4, "voter")
		s.AwaitVoters(3)
		role := func(name string) []*agenttest.Simulated {
			return slices.DeleteFunc(slices.Clone(s.Nodes), func(n *agenttest.Simulated) bool { return !n.Up() || n.Role() != name })
		}
		s.AwaitAll("a learner", time.Minute, func(*agenttest.Simulated) bool { return len(role("learner")) == 1 && len(role("voter")) == 3 })
		s.AwaitLeader(time.Minute).Crash()
		voters := role("voter")
		s.Network.Partition([]string{voters[0].IP}, []string{voters[1].IP})
		time.AfterFunc(8*time.Second, s.Network.Heal)
		if _, err := role("learner")[0].Set("app/k", "v", time.Minute); err != nil {
			t.Fatal(err)
		}
	})
}
