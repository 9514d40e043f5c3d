package agenttest_test

import (
	"fmt"
	"hash"
	"hash/fnv"
	"math/rand/v2"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/agent/agenttest"
	"grapevine/internal/testing/memnet"
	"grapevine/internal/testing/testseed"
	"grapevine/internal/testing/testutil"
	"grapevine/kv/consensus"
)

// TestSeeds runs random faults and operations on a cluster of 3 to 50 nodes for each seed, and checks the properties in
// seeds_properties_test.go. With GRAPEVINE_SEEDS=1, it prints the log of that seed.
// With GRAPEVINE_DISKS, each seed is a short run with failing disks or damaged files.
//
// The faults are cuts in one or both directions, blocked TCP, path MTU black holes, slow links, wrong clocks and dates, new
// addresses, crashes, restarts, full, failing and lost disks, damaged files, and edges that crash in turn or reach no voter.
// Between them come the manual's procedures: recovery, restore, adoption, and the replacement of a node.
//
// A model of the network decides what each node must achieve while the faults last. After the last fault, all nodes must
// accept writes, and have no alarm, all voters, an exact queue, the exact bill and a certificate for each host.
// They and a new node must give the same answer for each service that has run.
//
// A seed determines the cluster and the random choices. Only with make seeds does it also determine the order of goroutines.
//
// The first seeds, which CI runs, are one for each profile. Each of them goes on until it has taken all steps of its profile.
func TestSeeds(t *testing.T) {
	testutil.Extended(t)
	if raceEnabled {
		t.Skip("is too slow with the race detector; runs without it")
	}
	count := uint64(len(seedProfiles()))
	switch {
	case os.Getenv("GRAPEVINE_LONG") != "":
		count = 50
	case testutil.Short():
		count = 1
	}
	requested := testseed.Count(t, 0)
	seedExemptions.Report(t)
	for seed := range testseed.Each(t, count) {
		r := &seedRun{seed: int(seed), logged: requested == 1, events: fnv.New64a()}
		r.onlyDisks = os.Getenv("GRAPEVINE_DISKS") != ""
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			defer r.report(t, requested <= 1)
			if os.Getenv("GRAPEVINE_REPLAY") != "" {
				r.replay(t)
			} else {
				synctest.Test(t, r.play)
			}
		})
	}
}

// seedRun is the run of one seed. Only its main goroutine uses it, and calls of the API report to that through results.
type seedRun struct {
	seed   int
	origin *seedOrigin
	logged bool // the nodes keep their logs
	// replays means that the run has its own process, and onlyDisks that it takes only the steps of diskProfile.
	replays, onlyDisks bool

	t       *testing.T
	random  *rand.Rand
	profile seedProfile
	cluster *agenttest.Simulation
	nodes   []*seedNode

	// dueFaults and dueOperations are the steps that the run still has to take. A step sets skipped if it doesn't apply now.
	dueFaults, dueOperations []func(*seedRun)
	skipped                  bool

	faults  []*seedFault
	moves   int
	model   networkModel
	changed time.Time // when a fault last began or ended, or a node started or stopped

	results  chan func()
	calls    int // in progress
	promises seedPromises
	voters   voterHistory
	queue    seedQueue
	bill     seedBill
	hosts    []string // of tenants, as far as their writes were acknowledged

	schedule  []string
	events    hash.Hash64 // see hashNodes
	violation string
}

// seedNode is a node with what the run knows about it.
type seedNode struct {
	*agenttest.Simulated
	index    int          // in seedRun.nodes
	admin    *adminClient // of the current start
	role     string       // of its join token
	diskFull atomic.Bool
	disk     faultyDisk
	nodeObservations
}

// seedProfile names the faults and operations that a seed prefers. Failures that need several related steps would be too
// rare if all seeds chose evenly.
type seedProfile struct {
	name       string
	minNodes   int
	faults     []func(*seedRun)
	operations []func(*seedRun)
}

func seedProfiles() []seedProfile {
	type steps = []func(*seedRun)
	return []seedProfile{
		{"links", 3, steps{(*seedRun).cutLink, (*seedRun).cutLink, (*seedRun).partition}, steps{(*seedRun).write, (*seedRun).revoke}},
		{"clocks", 3, steps{(*seedRun).skewClock, (*seedRun).skewClock, (*seedRun).leadWithWrongDate}, steps{(*seedRun).addHost, (*seedRun).revoke, (*seedRun).writeUnconfirmed, (*seedRun).transfer}},
		{"bandwidth", 3, steps{(*seedRun).slowDown}, steps{(*seedRun).writeLarge, (*seedRun).write}},
		{"isolation", 3, steps{(*seedRun).isolate}, steps{(*seedRun).purge, (*seedRun).purge, (*seedRun).restartInTurn, (*seedRun).cutPower}},
		{"voters", 4, steps{(*seedRun).crashDuringReplacement, (*seedRun).crashDuringReplacement, (*seedRun).crash}, steps{(*seedRun).write, (*seedRun).transfer}},
		{"middleboxes", 3, steps{(*seedRun).loseLargePackets, (*seedRun).loseLargePackets, (*seedRun).blockTCP}, steps{(*seedRun).write}},
		{"restarts", 3, steps{(*seedRun).startWithWrongDate, (*seedRun).move, (*seedRun).stop, (*seedRun).restartInTurn}, steps{(*seedRun).write}},
		{"disks", 3, steps{(*seedRun).fillDisk, (*seedRun).fillDisk, (*seedRun).loseRaftLog, (*seedRun).loseDisk}, steps{(*seedRun).write, (*seedRun).addHost}},
		{"procedures", 3, steps{(*seedRun).recoverQuorum, (*seedRun).adopt, (*seedRun).replaceNode, (*seedRun).leave, (*seedRun).removeNeededVoter}, steps{(*seedRun).restoreSnapshot, (*seedRun).write}},
		{"edges", 5, steps{(*seedRun).crashEdgesInTurn, (*seedRun).cutEdgeFromVoters}, steps{(*seedRun).write, (*seedRun).purge}},
		diskProfile(),
	}
}

// step takes a step that is due. If there is none, it takes one of the run's profile, or sometimes of any profile.
func (r *seedRun) step(due *[]func(*seedRun), steps func(seedProfile) []func(*seedRun)) {
	r.skipped = false
	switch {
	case len(*due) > 0:
		step := (*due)[0]
		*due = (*due)[1:]
		step(r)
		if r.skipped {
			*due = append(*due, step)
		}
	case r.onlyDisks, r.chance(0.75):
		anyOf(r, steps(r.profile))(r)
	default:
		anyOf(r, steps(anyOf(r, seedProfiles())))(r)
	}
}

// skipUnless returns true, and keeps the current step due, unless it applies.
func (r *seedRun) skipUnless(applies bool) bool {
	r.skipped = !applies
	return r.skipped
}

func (r *seedRun) takesAllSteps() bool { return r.seed <= len(seedProfiles()) }

func anyOf[T any](r *seedRun, list []T) T { return list[r.random.IntN(len(list))] }

func (r *seedRun) chance(p float64) bool { return r.random.Float64() < p }

func (r *seedRun) between(least, most time.Duration) time.Duration {
	return (least + time.Duration(r.random.Int64N(int64(most-least)))).Round(time.Millisecond)
}

// largeCluster is the size from which a run has fewer rounds and smaller writes, to save processor time.
const largeCluster = 12

func (r *seedRun) begin(t *testing.T) {
	r.t, r.results = t, make(chan func())
	r.random = rand.New(rand.NewPCG(uint64(r.seed), 59))
	r.profile = seedProfiles()[r.seed%len(seedProfiles())]
	r.origin = startOrigin(t)
}

func (r *seedRun) play(t *testing.T) {
	r.begin(t)
	if r.onlyDisks {
		r.playDisks()
		return
	}
	r.form(r.chooseNodes())
	r.configure()
	rounds := 2 + r.random.IntN(2)
	if len(r.nodes) >= largeCluster {
		rounds = 1
		r.isolate() // failure detection is slowest in large clusters
		r.pause(150 * time.Second)
	}
	if r.takesAllSteps() {
		r.dueFaults, r.dueOperations = r.profile.faults, r.profile.operations
	} else if r.capable() == 2 { // such clusters are too rare to leave this step to chance
		r.dueFaults = append(r.dueFaults, (*seedRun).leave)
	}
	for done := 0; done < rounds || len(r.dueFaults)+len(r.dueOperations) > 0; done++ {
		if done == 50 {
			t.Fatalf("a step of the profile %s never applies", r.profile.name)
		}
		r.round()
	}
	r.endJobs()
	r.healAll()
	r.checkHealed()
	r.checkWhole()
	r.checkBill()
	r.checkPlacesReturned()
	r.checkJobs()
}

// size returns the number of nodes. Most clusters are small, because the cost grows faster than the size.
func (r *seedRun) size() int {
	switch {
	case r.takesAllSteps():
	case r.seed%200 == 100:
		return 36 + r.random.IntN(15)
	case r.seed%100 == 20:
		return 24 + r.random.IntN(12)
	case r.chance(0.015):
		return largeCluster + r.random.IntN(12)
	case r.chance(0.15):
		return 6 + r.random.IntN(6)
	}
	return max(3+r.random.IntN(3), r.profile.minNodes)
}

// chooseNodes returns the number of nodes, and how many of them may vote.
func (r *seedRun) chooseNodes() (size, capable int) {
	size = r.size()
	capable = 3 + r.random.IntN(min(size, 9)-2)
	switch {
	case r.profile.name == "voters":
		capable = min(size, 9)
	case !r.takesAllSteps() && r.chance(0.15), r.profile.name == "middleboxes" && r.chance(0.4):
		capable = 1 + r.random.IntN(2)
	case r.profile.name == "edges":
		capable = min(capable, size-2)
	}
	return size, capable
}

// form starts the cluster.
func (r *seedRun) form(size, capable int) {
	r.voters.wanted = consensus.WantedVoters(capable)
	r.note("%d nodes, of which %d may vote; profile %s", size, capable, r.profile.name)

	network := memnet.New(uint64(r.seed))
	network.SetDelay(200*time.Microsecond, 2*time.Millisecond)
	r.cluster = agenttest.NewSimulation(r.t, network, "10.0.0")
	r.cluster.Quiet = !r.logged
	if r.replays {
		r.cluster.UseRelativePaths()
	}
	if r.chance(0.3) {
		r.cluster.History = 64 << 10 // nodes that are behind need snapshots
	}
	r.t.Cleanup(r.endCalls)
	r.start(r.add())
	r.cluster.AwaitLeader(time.Minute)
	voter, edge := r.nodes[0].Token("voter"), r.nodes[0].Token("edge")
	for i := 1; i < size; i++ {
		n := r.add()
		n.Joins(voter)
		if i >= capable {
			n.role = "edge"
			n.Joins(edge)
		}
		r.start(n)
	}
	r.cluster.AwaitMembers(size)
	r.cluster.AwaitVoters(r.voters.wanted)
}

// round begins faults, runs operations while they last, and ends some of them.
func (r *seedRun) round() {
	for range 1 + r.random.IntN(2) {
		r.observeVoters()
		r.changeJobs()
		r.step(&r.dueFaults, func(p seedProfile) []func(*seedRun) { return p.faults })
		r.pause(anyOf(r, []time.Duration{r.between(0, 2*time.Second), r.between(2*time.Second, 12*time.Second), r.between(12*time.Second, 35*time.Second)}))
		for range 1 + r.random.IntN(3) {
			r.step(&r.dueOperations, func(p seedProfile) []func(*seedRun) { return p.operations })
			r.changeJobs()
			r.pause(r.between(0, 3*time.Second))
		}
	}
	if r.anyDiskFails() || r.chance(0.75) {
		r.checkProgress()
	}
	for _, f := range slices.Clone(r.faults) {
		if r.chance(0.7) {
			r.heal(f)
		}
	}
	r.pause(r.between(0, 5*time.Second))
}

// await handles the results of calls and checks the nodes every second, until done returns true or the time is over.
func (r *seedRun) await(limit time.Duration, done func() bool) bool {
	ticker, timeout := time.NewTicker(time.Second), time.After(limit)
	defer ticker.Stop()
	for !done() {
		select {
		case handle := <-r.results:
			r.calls--
			handle()
		case <-ticker.C:
			r.observe()
		case <-timeout:
			return done()
		}
	}
	return true
}

func (r *seedRun) pause(d time.Duration) { r.await(d, func() bool { return false }) }

// endCalls cancels the calls in progress, and discards their results.
func (r *seedRun) endCalls() {
	for _, n := range r.nodes {
		n.admin.close()
	}
	for ; r.calls > 0; r.calls-- {
		<-r.results
	}
}

// note adds a line to the schedule.
func (r *seedRun) note(format string, args ...any) {
	r.schedule = append(r.schedule, time.Now().UTC().Format("15:04:05.000 ")+fmt.Sprintf(format, args...))
}

// violated ends the run because a property is violated.
func (r *seedRun) violated(property, format string, args ...any) {
	r.violation = fmt.Sprintf("%s: %s (faults: %v)", property, fmt.Sprintf(format, args...), r.faults)
	r.note("VIOLATED: %s", r.violation)
	for _, n := range r.running() {
		s := n.Cluster.NodeState()
		r.note("    %s: %s at %s, leader %q, %d alive, stale %t, alarms %q", n.Name, n.Role(), n.served(), s.Leader, n.Alive(), s.Stale, append(s.Alarms, n.Alarms()...))
	}
	r.t.FailNow()
}

// report must be deferred. It also reports the panic by which synctest reports goroutines that never end.
func (r *seedRun) report(t *testing.T, withStacks bool) {
	if cause := recover(); cause != nil {
		t.Errorf("seed %d: %v", r.seed, cause)
		if withStacks {
			stacks := make([]byte, 1<<20)
			t.Logf("%s", stacks[:runtime.Stack(stacks, true)])
		}
	}
	if r.violation != "" {
		t.Errorf("seed %d violates: %s", r.seed, r.violation)
	}
	if t.Failed() || r.logged {
		t.Logf("the schedule of seed %d:\n%s", r.seed, strings.Join(r.schedule, "\n"))
	}
}

func (r *seedRun) running() []*seedNode { return r.nodesWhere((*seedNode).Up) }

func (r *seedRun) nodesWhere(holds func(*seedNode) bool) []*seedNode {
	return slices.DeleteFunc(slices.Clone(r.nodes), func(n *seedNode) bool { return !holds(n) })
}

func (n *seedNode) String() string { return n.Name }
