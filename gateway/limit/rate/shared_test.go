package rate_test

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/gateway/limit/rate"
)

// fleet simulates nodes that enforce a limit together. Reports reach other nodes after a delay.
type fleet struct {
	rule    rate.Rule
	nodes   []*simulated
	now     time.Time
	reports [][]rate.Report // for each second, the reports of all nodes
	changes int             // of the reports
}

type simulated struct {
	limiter  *rate.Shared
	load     float64 // requests per second
	dead     bool
	older    bool
	cutOff   bool // keeps the numbers of the moment when it lost the others
	nodes    int
	others   rate.Report
	reported rate.Report
	owed     float64
}

// second simulates one second, in which all nodes receive their requests. It returns how many were admitted.
func (f *fleet) second(random *rand.Rand) (admitted int) {
	const steps = 100
	for range steps {
		f.now = f.now.Add(time.Second / steps)
		for _, n := range f.nodes {
			if n.dead {
				continue
			}
			for n.owed += n.load / steps * 2 * random.Float64(); n.owed >= 1; n.owed-- {
				if n.limiter.Take("all", f.now).OK {
					admitted++
				}
			}
		}
	}
	alive := 0
	for _, n := range f.nodes {
		if !n.dead && !n.cutOff {
			alive++
		}
	}
	sent := make([]rate.Report, len(f.nodes))
	var arrived []rate.Report // the reports of the previous second
	if len(f.reports) > 0 {
		arrived = f.reports[len(f.reports)-1]
	}
	for i, n := range f.nodes {
		if n.dead {
			continue
		}
		if !n.cutOff {
			n.nodes, n.others = alive, rate.Report{}
			for j, report := range arrived {
				if j != i && !f.nodes[j].dead && !f.nodes[j].cutOff {
					add(n.others, "all", report["all"])
				}
			}
		}
		own := n.limiter.Update(n.nodes, n.others)
		if n.older {
			own = n.limiter.ReportExactly("all")
		}
		if own.Differs(n.reported) {
			f.changes++
			n.reported = own
		}
		sent[i] = n.reported
	}
	f.reports = append(f.reports, sent)
	return admitted
}

func add(sum rate.Report, caller string, more rate.Usage) {
	before := sum[caller]
	sum[caller] = rate.Usage{Requests: before.Requests + more.Requests, Level: before.Level + more.Level}
}

func (f *fleet) join(load float64) *simulated {
	n := &simulated{limiter: rate.NewShared(f.rule, len(f.nodes)+1), load: load, nodes: 1}
	f.nodes = append(f.nodes, n)
	return n
}

// The nodes together admit the limit, wherever the requests arrive, and while nodes join, die and are cut off.
func TestSharedLimit(t *testing.T) {
	const limit = 600 // a second
	for _, size := range []int{3, 25} {
		random := rand.New(rand.NewPCG(1, uint64(size)))
		f := &fleet{rule: rate.Rule{Limit: limit * 60, Window: time.Minute, Burst: limit}, now: time.Now()}
		for range size {
			f.join(0)
		}
		spread := func(total float64) {
			weights, sum := make([]float64, len(f.nodes)), 0.0
			for i, n := range f.nodes {
				if weights[i] = random.Float64() * random.Float64(); n.dead {
					weights[i] = 0
				}
				sum += weights[i]
			}
			for i, n := range f.nodes {
				n.load = total * weights[i] / sum
			}
		}
		for _, phase := range []struct {
			name        string
			change      func()
			least, most float64 // requests per second
		}{
			{"below the limit", func() { spread(limit / 2) }, 0.49 * limit, 0.51 * limit},
			{"twice the limit", func() { spread(2 * limit) }, 0.9 * limit, 1.1 * limit},
			{"elsewhere", func() { spread(2 * limit) }, 0.9 * limit, 1.1 * limit},
			{"on one node", func() {
				for _, n := range f.nodes {
					n.load = 0
				}
				f.nodes[0].load = 2 * limit
			}, 0.9 * limit, 1.1 * limit},
			{"a node joins", func() { f.join(0); spread(3 * limit) }, 0.9 * limit, 1.1 * limit},
			{"a node dies", func() { f.nodes[1].dead = true; spread(3 * limit) }, 0.9 * limit, 1.1 * limit},
			// It keeps its part, which the others divide too.
			{"a node is cut off", func() { f.nodes[0].cutOff = true }, 0.9 * limit, 1.5 * limit},
		} {
			phase.change()
			first := 0
			for range 10 { // the nodes adapt
				first += f.second(random)
			}
			admitted := 0
			for range 60 {
				admitted += f.second(random)
			}
			mean := float64(admitted) / 60
			t.Logf("%2d nodes, %-17s: %4.0f/s admitted, in the first 10 s %d/s; the limit is %d/s", size, phase.name, mean, first/10, limit)
			if mean < phase.least || mean > phase.most {
				t.Errorf("%d nodes, %s: %.0f requests per second were admitted, want %.0f to %.0f", size, phase.name, mean, phase.least, phase.most)
			}
		}
	}
}

// A limit that is hardly used causes no reports, and a sudden overload is limited as exactly as with them.
func TestSharedLimitThatIsHardlyUsed(t *testing.T) {
	for _, c := range []struct{ limit, burst, nodes int }{{600, 600, 3}, {600, 3000, 12}, {3000, 3000, 100}, {600, 5, 12}, {5, 30, 30}} {
		run := func(older, overloaded int) (changes, admitted int) {
			synctest.Test(t, func(t *testing.T) {
				random := rand.New(rand.NewPCG(1, 2))
				rate.SeedPhases(t, random)
				f := &fleet{rule: rate.Rule{Limit: c.limit, Window: time.Second, Burst: c.burst}, now: time.Now()}
				for i := range c.nodes {
					f.join(0.01 * float64(c.limit) / float64(c.nodes)).older = i >= c.nodes-older
				}
				for range 30 {
					time.Sleep(time.Second)
					f.second(random)
				}
				changes = f.changes
				for _, n := range f.nodes[:overloaded] {
					n.load = 4 * float64(c.limit) / float64(overloaded)
				}
				for range 8 {
					time.Sleep(time.Second)
					admitted += f.second(random)
				}
			})
			return changes, admitted
		}
		for _, overloaded := range []int{1, c.nodes} {
			before, want := run(c.nodes, overloaded)
			for _, older := range []int{0, c.nodes / 2} {
				changes, got := run(older, overloaded)
				name := fmt.Sprintf("%+v, %d older, %d overloaded", c, older, overloaded)
				t.Logf("%s: %d reports instead of %d, %d admitted instead of %d", name, changes, before, got, want)
				if older == 0 && c.burst >= 600 && changes > 0 {
					t.Errorf("%s: %d reports at 1 %% of the limit, want none", name, changes)
				}
				if least, most := want*99/100, 8*c.limit+c.burst; got < least || got > most {
					t.Errorf("%s: %d requests were admitted, want %d to %d", name, got, least, most)
				}
			}
		}
	}
}

// A single node enforces the whole limit.
func TestSharedAlone(t *testing.T) {
	l, now := rate.NewShared(rate.Rule{Limit: 3, Window: time.Minute}, 1), time.Now()
	for i := range 5 {
		if got := l.Take("a", now); got.OK != (i < 3) {
			t.Errorf("request %d: %+v", i, got)
		}
	}
	if got := l.Take("b", now); !got.OK || got.Remaining != 2 {
		t.Errorf("another caller: %+v", got)
	}
}

// If all requests arrive at one node, this node can soon admit almost the whole limit, because the other nodes have
// no requests. If the requests then arrive at other nodes, these nodes must not admit the limit again.
func TestSharedBurst(t *testing.T) {
	const limit, nodes = 30, 3
	rate.SeedPhases(t, rand.New(rand.NewPCG(1, 2)))
	var limiters [nodes]*rate.Shared
	for i := range limiters {
		limiters[i] = rate.NewShared(rate.Rule{Limit: limit, Window: time.Hour}, nodes)
	}
	var reports [nodes]rate.Report
	total := 0
	for second := range 60 {
		at := 0 // after ten seconds, the requests arrive at the other nodes
		if second >= 10 {
			at = 1 + second%2
		}
		admitted := 0
		for range 40 {
			if limiters[at].Take("a", time.Now()).OK {
				admitted++
			}
		}
		total += admitted
		if second == 0 && admitted != limit/nodes || second == 9 && (total < 25 || total > limit) {
			t.Errorf("after %d s: %d requests were admitted", second, total)
		}
		var next [nodes]rate.Report
		for i := range limiters {
			others := rate.Report{}
			for j, report := range reports {
				if j != i {
					add(others, "a", report["a"])
				}
			}
			next[i] = limiters[i].Update(nodes, others)
		}
		reports = next
	}
	t.Logf("%d of %d requests were admitted in a minute", total, limit)
	if total > limit+2 {
		t.Errorf("%d requests were admitted, the limit is %d", total, limit)
	}
}
