package balance_test

import (
	"encoding/binary"
	"fmt"
	"math"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"pgregory.net/rapid"

	"grapevine/gateway/exchange"
	"grapevine/gateway/spec"
	"grapevine/gateway/upstream/balance"
	"grapevine/internal/testing/testseed"
)

var policies = []string{"roundRobin", "random", "leastRequest", "powerOfTwo", "latency", "hash", "auto"}

func targetsOf(weights ...int) []balance.Target {
	targets := make([]balance.Target, len(weights))
	for i, weight := range weights {
		targets[i] = balance.Target{Address: fmt.Sprintf("http://10.0.0.%d:80", i+1), Weight: weight, Load: new(balance.Load)}
	}
	return targets
}

func setLoads(targets []balance.Target, loads ...int) {
	for i, load := range loads {
		for range load {
			targets[i].Load.Begin()
			targets[i].Load.Record().Begin()
		}
	}
}

// client returns a request from the n-th address.
func client(n int) *exchange.Request {
	var address [4]byte
	binary.BigEndian.PutUint32(address[:], uint32(n)+10<<24)
	return &exchange.Request{Client: netip.AddrFrom4(address), Target: []byte("/")}
}

// picks returns the first n picks, each for a different client.
func picks(b *balance.Balancer, from uint64, n int) []int {
	got := make([]int, n)
	for i := range got {
		got[i] = b.Pick(from+uint64(i), client(i))
	}
	return got
}

func drawWeights(t *rapid.T, largest int) []int {
	return rapid.SliceOfN(rapid.IntRange(0, largest), 1, 12).
		Filter(func(weights []int) bool { return slices.Max(weights) > 0 }).Draw(t, "weights")
}

func TestRoundRobinFollowsListOrder(t *testing.T) {
	for _, tt := range []struct {
		weights, want []int
	}{
		{[]int{1}, []int{0, 0, 0}},
		{[]int{1, 1, 1}, []int{0, 1, 2, 0, 1, 2, 0}},
		{[]int{7, 7}, []int{0, 1, 0, 1}},
		{[]int{0, 5, 0, 5, 0}, []int{1, 3, 1, 3}},
		{[]int{-1, 1_000_000}, []int{1, 1}},
		{[]int{3, 1}, []int{0, 1, 0, 0}},
		{[]int{1, 3}, []int{0, 1, 1, 1, 0, 1, 1, 1}},
		{[]int{5, 1, 1}, []int{0, 0, 0, 0, 0, 1, 2}},
		{nil, []int{-1}},
		{[]int{0, 0}, []int{-1}},
	} {
		for _, policy := range []string{"", "roundRobin"} {
			b := balance.New(policy, "", targetsOf(tt.weights...))
			got := picks(b, 0, len(tt.want))
			if sorted := slices.Sorted(slices.Values(got)); tt.weights != nil && tt.weights[0] == 5 {
				got = sorted // another test checks their order
			}
			if !slices.Equal(got, tt.want) {
				t.Errorf("%q, weights %v: got %v, want %v", policy, tt.weights, got, tt.want)
			}
		}
	}
}

// In any sequence of as many turns as the sum of the weights, each target gets exactly its weight.
func TestRoundRobinIsExact(t *testing.T) {
	testseed.Check(t, func(t *rapid.T) {
		weights := drawWeights(t, 50)
		sum := 0
		for _, weight := range weights {
			sum += weight
		}
		from := uint64(rapid.Uint32().Draw(t, "turn"))
		got := make([]int, len(weights))
		for _, i := range picks(balance.New("", "", targetsOf(weights...)), from, sum) {
			got[i]++
		}
		if !slices.Equal(got, weights) {
			t.Fatalf("from turn %d: got %v, want %v", from, got, weights)
		}
	})
}

// A heavy target must not get its share all at once: after any number of turns, each target has had about its
// share.
func TestRoundRobinSpreads(t *testing.T) {
	for _, weights := range [][]int{{5, 1, 1}, {100, 1}, {1, 100}, {50, 50, 1}, {34, 55}, {1, 2, 3, 4, 5, 6, 7}, {999_999, 500_000, 250_001}} {
		sum := 0
		for _, weight := range weights {
			sum += weight
		}
		had := make([]float64, len(weights))
		for n, i := range picks(balance.New("", "", targetsOf(weights...)), 0, 1000) {
			had[i]++
			for j, weight := range weights {
				if due := float64(n+1) * float64(weight) / float64(sum); math.Abs(had[j]-due) > 2 {
					t.Fatalf("weights %v: after %d turns target %d was picked %v times; want about %.2f", weights, n+1, j, had[j], due)
				}
			}
		}
	}
}

// The shares of 10,000 picks match the weights. For random policies and the hash, up to seven standard
// deviations are allowed.
func TestSharesByWeight(t *testing.T) {
	const n = 10_000
	for _, policy := range policies {
		t.Run(policy, func(t *testing.T) {
			testseed.Check(t, func(t *rapid.T) {
				largest := rapid.SampledFrom([]int{1, 5, 100, 1_000_000}).Draw(t, "largest")
				weights := drawWeights(t, largest)
				targets := targetsOf(weights...)
				checkShares(t, weights, picks(balance.New(policy, "ip", targets), rapid.Uint64Range(0, 1<<62).Draw(t, "turn"), n), policy)
			})
		})
	}
}

func checkShares(t *rapid.T, weights, picked []int, policy string) {
	got, sum, n := make([]float64, len(weights)), 0.0, float64(len(picked))
	for _, i := range picked {
		got[i]++
	}
	for _, weight := range weights {
		sum += float64(weight)
	}
	for i, weight := range weights {
		share := float64(weight) / sum
		most := n / 100
		if policy != "roundRobin" {
			most = 7*math.Sqrt(n*share*(1-share)) + 5 // plus 5 for very small shares
		}
		if math.Abs(got[i]-n*share) > most {
			t.Fatalf("target %d of %v: got %v picks of %v, want %.0f ± %.0f", i, weights, got[i], n, n*share, most)
		}
	}
}

// The loads are proportional to the weights too if all targets are busy.
func TestSharesByWeightUnderLoad(t *testing.T) {
	for _, policy := range []string{"leastRequest", "powerOfTwo"} {
		weights := []int{1, 2, 5}
		targets := targetsOf(weights...)
		b := balance.New(policy, "", targets)
		var underWay []int
		got := make([]int, len(weights))
		for turn := range 10_000 {
			i := b.Pick(uint64(turn), nil)
			got[i]++
			targets[i].Load.Begin()
			if underWay = append(underWay, i); len(underWay) > 200 { // end the oldest request
				targets[underWay[0]].Load.End()
				underWay = underWay[1:]
			}
		}
		for i, weight := range weights {
			if want := 10_000 * weight / 8; math.Abs(float64(got[i]-want)) > 100 {
				t.Errorf("%s: target of weight %d of 8: got %d, want %d ± 100", policy, weight, got[i], want)
			}
		}
	}
}

// leastReference returns the targets that leastRequest may pick: the idle ones, and those with the shortest wait.
func leastReference(targets []balance.Target) (best []int) {
	wait := func(t balance.Target) float64 { return float64(t.Load.Now()+1) / float64(t.Weight) }
	least := math.Inf(1)
	for _, t := range targets {
		least = min(least, wait(t))
	}
	for i, t := range targets {
		if t.Weight > 0 && (t.Load.Now() == 0 || wait(t) == least) {
			best = append(best, i)
		}
	}
	return best
}

func TestLeastRequestMatchesReference(t *testing.T) {
	testseed.Check(t, func(t *rapid.T) {
		weights := drawWeights(t, rapid.SampledFrom([]int{1, 3, 1_000_000}).Draw(t, "largest"))
		targets := targetsOf(weights...)
		setLoads(targets, rapid.SliceOfN(rapid.IntRange(0, 4), len(weights), len(weights)).Draw(t, "loads")...)
		want := leastReference(targets)
		for _, got := range picks(balance.New("leastRequest", "", targets), 0, 50) {
			if !slices.Contains(want, got) {
				t.Fatalf("got %d, want one of %v", got, want)
			}
		}
	})
}

// Nodes with the same loads and the same count of picks must not all choose the same target.
func TestLeastRequestBreaksTiesAtRandom(t *testing.T) {
	for _, loads := range [][]int{{0, 0, 0}, {2, 2, 2}, {5, 5, 5, 0, 0, 0}, {5, 1, 5, 5, 1, 1}} {
		targets := targetsOf(slices.Repeat([]int{1}, len(loads))...)
		setLoads(targets, loads...)
		b, got := balance.New("leastRequest", "", targets), make([]int, len(loads))
		for range 9000 {
			got[b.Pick(0, nil)]++
		}
		for _, i := range leastReference(targets) {
			if got[i] < 2680 || got[i] > 3320 { // seven standard deviations
				t.Errorf("loads %v: got %v picks, want about 3000 for each of the lowest", loads, got)
			}
		}
	}
}

func TestPowerOfTwoPicksLessLoaded(t *testing.T) {
	for _, tt := range []struct {
		weights, loads []int
		never          int // the target that is worse than all others
	}{
		{[]int{1, 1}, []int{5, 4}, 0},
		{[]int{1, 1}, []int{4, 5}, 1},
		{[]int{1000, 1}, []int{3998, 3}, 1},
		{[]int{1000, 1}, []int{4000, 3}, 0},
		{[]int{1, 1, 1}, []int{2, 1, 20}, 2},
		{[]int{3, 0, 1}, []int{8, 0, 3}, 2},
	} {
		targets := targetsOf(tt.weights...)
		setLoads(targets, tt.loads...)
		if got := picks(balance.New("powerOfTwo", "", targets), 0, 1000); slices.Contains(got, tt.never) {
			t.Errorf("weights %v, loads %v: picked %d", tt.weights, tt.loads, tt.never)
		}
	}
	only := targetsOf(0, 1, 0)
	setLoads(only, 0, 9, 0)
	if got := balance.New("powerOfTwo", "", only).Pick(0, nil); got != 1 {
		t.Errorf("a single target: got %d", got)
	}
}

// The two targets are drawn by weight: of three equally busy ones, each is picked sometimes.
func TestPowerOfTwoPicksAllTargets(t *testing.T) {
	testseed.Check(t, func(t *rapid.T) {
		weights := rapid.SliceOfN(rapid.IntRange(1, 4), 2, 6).Draw(t, "weights")
		targets := targetsOf(weights...)
		for i, weight := range weights {
			setLoads(targets[i:], 10*weight-1) // (load+1)/weight is 10
		}
		checkShares(t, weights, picks(balance.New("powerOfTwo", "", targets), 0, 10_000), "powerOfTwo")
	})
}

func addresses(t *rapid.T) []balance.Target {
	name := rapid.StringMatching(`http://[a-z]{1,3}:80`)
	var targets []balance.Target
	for _, address := range rapid.SliceOfNDistinct(name, 2, 10, rapid.ID).Draw(t, "addresses") {
		targets = append(targets, balance.Target{Address: address, Weight: rapid.SampledFrom([]int{0, 1, 1, 1, 2, 50}).Draw(t, "weight")})
	}
	return targets
}

// chosen returns the addresses picked for 300 clients, or "" if there is none.
func chosen(targets []balance.Target) []string {
	b, all := balance.New("hash", "ip", targets), make([]string, 300)
	for i := range all {
		if at := b.Pick(uint64(i), client(i)); at >= 0 {
			all[i] = targets[at].Address
		}
	}
	return all
}

// Only the keys of a removed target move, and keys only move to a target whose weight rises. The order of the
// list has no effect.
func TestHashMovesFewKeys(t *testing.T) {
	testseed.Check(t, func(t *rapid.T) {
		targets := addresses(t)
		before := chosen(targets)
		at := rapid.IntRange(0, len(targets)-1).Draw(t, "target")
		address := targets[at].Address

		for i, after := range chosen(slices.Delete(slices.Clone(targets), at, at+1)) {
			if after != before[i] && before[i] != address {
				t.Fatalf("without %s client %d moved from %s to %s", address, i, before[i], after)
			}
		}
		heavier := slices.Clone(targets)
		heavier[at].Weight += rapid.SampledFrom([]int{1, 2, 1000}).Draw(t, "more")
		for i, after := range chosen(heavier) {
			if after != before[i] && after != address {
				t.Fatalf("with more weight on %s client %d moved from %s to %s", address, i, before[i], after)
			}
		}
		shuffled := rapid.Permutation(targets).Draw(t, "shuffled")
		if after := chosen(shuffled); !slices.Equal(after, before) {
			t.Fatalf("with the list in another order: got %v, want %v", after, before)
		}
	})
}

// All nodes and all later versions must return these results.
func TestHashIsStable(t *testing.T) {
	for _, tt := range []struct {
		weights []int
		want    string
	}{
		{[]int{1, 1, 1}, "[2 1 2 1 1 2 0 1 0 2 2 2 0 0 0 0 0 0 2 2]"},
		{[]int{1, 2, 5}, "[2 2 2 2 2 2 2 1 2 2 2 2 2 1 2 0 2 2 2 2]"},
	} {
		got := fmt.Sprint(picks(balance.New("hash", "ip", targetsOf(tt.weights...)), 0, 20))
		if got != tt.want {
			t.Errorf("weights %v: got %s, want %s", tt.weights, got, tt.want)
		}
	}
}

// The same client keeps its target, regardless of the turn. Requests without a key don't.
func TestHashTurns(t *testing.T) {
	b := balance.New("hash", "cookie:sid", targetsOf(1, 1, 1))
	with := &exchange.Request{Fields: exchange.Fields{{Name: []byte("cookie"), Value: []byte("sid=31d4")}}}
	var kept, turns []int
	for turn := range uint64(6) {
		kept, turns = append(kept, b.Pick(turn, with)), append(turns, b.Pick(turn, &exchange.Request{}))
	}
	if len(slices.Compact(kept)) != 1 || !slices.Equal(turns, []int{0, 1, 2, 0, 1, 2}) {
		t.Errorf("picks with the cookie: %v; without it: %v", kept, turns)
	}
	if got := b.After([]int{2, 0}, &exchange.Request{}); got != 1 {
		t.Errorf("after 2 and 0 without the cookie: got %d, want 1", got)
	}
}

// Beginning with the first pick, each target with a weight is tried exactly once.
func TestAfterReachesEachTargetOnce(t *testing.T) {
	testseed.Check(t, func(t *rapid.T) {
		weights := rapid.SliceOfN(rapid.SampledFrom([]int{0, 1, 2, 1000}), 0, 12).Draw(t, "weights")
		targets := targetsOf(weights...)
		policy := rapid.SampledFrom(policies).Draw(t, "policy")
		b, x := balance.New(policy, "ip", targets), client(rapid.IntRange(0, 1000).Draw(t, "client"))
		if rapid.Bool().Draw(t, "busy") {
			for i := range targets {
				targets[i].Load.Begin()
			}
		}
		var tried, want []int
		for next := b.Pick(rapid.Uint64().Draw(t, "turn"), x); next >= 0; next = b.After(tried, x) {
			if tried = append(tried, next); len(tried) > len(weights) {
				break
			}
		}
		for i, weight := range weights {
			if weight > 0 {
				want = append(want, i)
			}
		}
		if got := slices.Sorted(slices.Values(tried)); !slices.Equal(got, want) {
			t.Fatalf("%s, weights %v: tried %v, want each of %v once", policy, weights, tried, want)
		}
		if policy != "hash" && len(tried) > 0 {
			inOrder := slices.Concat(want[slices.Index(want, tried[0]):], want[:slices.Index(want, tried[0])])
			if !slices.Equal(tried, inOrder) {
				t.Fatalf("%s: tried %v, want %v", policy, tried, inOrder)
			}
		}
	})
}

// The next target for a key is the one that would be picked if the tried ones did not exist.
func TestAfterOfHashIsTheNextBest(t *testing.T) {
	testseed.Check(t, func(t *rapid.T) {
		targets, x := addresses(t), client(rapid.IntRange(0, 1000).Draw(t, "client"))
		b := balance.New("hash", "ip", targets)
		tried := []int{b.Pick(0, x)}
		for tried[0] >= 0 {
			rest := slices.Clone(targets)
			for _, i := range tried {
				rest[i].Weight = 0
			}
			got, want := b.After(tried, x), balance.New("hash", "ip", rest).Pick(0, x)
			if got != want {
				t.Fatalf("after %v: got %d, want %d", tried, got, want)
			}
			if got < 0 {
				return
			}
			tried = append(tried, got)
		}
	})
}

func TestNewPanicsForUnknownPolicies(t *testing.T) {
	for _, policy := range []string{"fastest", "roundrobin", "first"} {
		func() {
			defer func() {
				if message := fmt.Sprint(recover()); !strings.Contains(message, fmt.Sprintf("%q", policy)) {
					t.Errorf("%s: got %s", policy, message)
				}
			}()
			balance.New(policy, "", nil)
		}()
	}
}

// A balancer is safe for concurrent use, and the list of targets may be modified after New.
func TestBalancerConcurrentUse(t *testing.T) {
	for _, policy := range policies {
		targets := targetsOf(1, 2, 3)
		loads := []*balance.Load{targets[0].Load, targets[1].Load, targets[2].Load}
		b := balance.New(policy, "ip", targets)
		clear(targets)
		var turn atomic.Uint64
		var all sync.WaitGroup
		for range 4 {
			all.Go(func() {
				for i := range 500 {
					at := b.Pick(turn.Add(1)-1, client(i))
					loads[at].Begin()
					b.After([]int{at}, client(i))
					loads[at].End()
				}
			})
		}
		all.Wait()
		for i, load := range loads {
			if load.Now() != 0 {
				t.Errorf("%s: target %d is left with load %d", policy, i, load.Now())
			}
		}
	}
}

// request returns a request with all supported keys.
func request() *exchange.Request {
	return &exchange.Request{
		Client: netip.MustParseAddr("2001:db8::7"), Target: []byte("/booking/17?from=MUC&t%6F=HAM"),
		Fields: exchange.Fields{
			{Name: []byte("accept"), Value: []byte("*/*")},
			{Name: []byte("x-user"), Value: []byte("ada")},
			{Name: []byte("cookie"), Value: []byte("theme=dark; lang=de")},
			{Name: []byte("cookie"), Value: []byte("sid=31d4d96e407aad42")},
		},
	}
}

func TestPickAllocatesNothing(t *testing.T) {
	x, turn, tried := request(), uint64(0), []int{1, 2}
	for _, policy := range policies {
		for _, hashOn := range []string{"ip", "path", "header:X-User", "cookie:sid", "query:to", "query:none"} {
			targets := targetsOf(1, 2, 3, 4)
			setLoads(targets, 1, 1, 1, 1)
			targets[0].Load.Answered(time.Millisecond)
			b := balance.New(policy, spec.HashOn(hashOn), targets)
			if n := testing.AllocsPerRun(100, func() { b.Pick(turn, x); b.After(tried, x); turn++ }); n != 0 {
				t.Errorf("%s on %s: %v allocations", policy, hashOn, n)
			}
		}
	}
}

func BenchmarkPick(b *testing.B) {
	for _, bm := range []struct{ name, policy, hashOn string }{
		{"roundRobin", "roundRobin", ""},
		{"random", "random", ""},
		{"leastRequest", "leastRequest", ""},
		{"powerOfTwo", "powerOfTwo", ""},
		{"latency", "latency", ""},
		{"auto", "auto", ""},
		{"hash-ip", "hash", "ip"},
		{"hash-header", "hash", "header:X-User"},
		{"hash-cookie", "hash", "cookie:sid"},
		{"hash-query", "hash", "query:to"},
	} {
		for _, n := range []int{3, 100, 1000} {
			for _, weights := range []string{"equal", "mixed"} {
				b.Run(fmt.Sprintf("%s/%d/%s", bm.name, n, weights), func(b *testing.B) {
					balancer, x, turn := balance.New(bm.policy, spec.HashOn(bm.hashOn), busyTargets(n, weights == "mixed")), request(), uint64(0)
					b.ReportAllocs()
					for b.Loop() {
						balancer.Pick(turn, x)
						turn++
					}
				})
			}
		}
	}
}

// busyTargets returns busy targets, for which no policy can return early.
func busyTargets(n int, mixed bool) []balance.Target {
	weights := make([]int, n)
	for i := range weights {
		if weights[i] = 1; mixed {
			weights[i] += i % 7
		}
	}
	targets, chance := targetsOf(weights...), rand.New(rand.NewPCG(1, 2))
	for i := range targets {
		setLoads(targets[i:], 1+chance.IntN(10))
		targets[i].Load.Answered(time.Duration(1+chance.IntN(10)) * time.Millisecond)
	}
	return targets
}

func TestPickExceptKeepsTheOtherWeights(t *testing.T) {
	b := balance.New("", "", []balance.Target{{Weight: 1}, {Weight: 50}, {Weight: 0}, {Weight: 3}})
	var picks [4]int
	for turn := range uint64(4000) {
		picks[b.PickExcept([]int{1}, 2*turn, nil)]++
	}
	if picks[0] < 900 || picks[0] > 1100 || picks[0]+picks[3] != 4000 {
		t.Errorf("got %v, want about [1000 0 0 3000]", picks)
	}
	if got := b.PickExcept([]int{0, 1, 3}, 0, nil); got != -1 {
		t.Errorf("without a weight: got %d, want -1", got)
	}
}
