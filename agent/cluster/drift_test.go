package cluster

import (
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/kv"
	"grapevine/kv/gossip"
)

func TestDrift(t *testing.T) {
	// A node is written as its reported hash and its properties. Their names are a, b, c.
	for name, tc := range map[string]struct{ nodes, want string }{
		"equal hashes":            {"o:1, o:1, o:1", ""},
		"minority":                {"o:1, o:2, o:1", "b"},
		"leader in the minority":  {"o:1 leader, o:2, o:2", "a"},
		"leader breaks a tie":     {"o:1, o:2 leader, o:3", "ac"},
		"another revision":        {"o:1, o:1, o:2 behind", ""},
		"another version":         {"o:1, o:1, o:2 upgraded", ""},
		"drift in another group":  {"o:1, o:2 upgraded leader, o:3 upgraded", "c"},
		"missing reports decide":  {"o:1 leader, o:2, o:2 behind", ""},
		"new report":              {"o:1, o:1, o:2 recent", ""},
		"no gateway":              {"o:1, o:1, o:", ""},
		"hashes of a whole table": {"1, 1, 2", ""},
	} {
		synctest.Test(t, func(t *testing.T) {
			var reports, old []driftReport
			for i, node := range strings.Split(tc.nodes, ", ") {
				r := driftReport{node: string(rune('a' + i)), hash: operatorHash(gossip.Applied{TableHash: strings.Fields(node)[0]}), leads: strings.Contains(node, "leader")}
				if !strings.Contains(node, "behind") {
					r.rev = kv.Rev{Epoch: 1, Rev: 2}
				}
				if strings.Contains(node, "upgraded") {
					r.version = "2"
				}
				if r.hash == "" {
					continue
				}
				if reports = append(reports, r); !strings.Contains(node, "recent") {
					old = append(old, r)
				}
			}
			var d drift
			d.update(old, time.Second)
			time.Sleep(time.Second)
			got, drifted := "", d.update(reports, time.Second)
			for _, r := range reports {
				if drifted[r.node] {
					got += r.node
				}
			}
			if got != tc.want {
				t.Errorf("%s: nodes %q have drifted, want %q", name, got, tc.want)
			}
		})
	}
}

// Counting the votes for a revision reads all reports and allocates. That is needless for those that few nodes report.
func TestDriftSkipsRareRevisions(t *testing.T) {
	var reports []driftReport
	for i := range 1000 {
		reports = append(reports, driftReport{driftGroup{rev: kv.Rev{Epoch: 1, Rev: uint64(i)}}, strconv.Itoa(i), "1", false})
	}
	var d drift
	d.remember(reports)
	if allocs := testing.AllocsPerRun(1, d.compare); allocs > 100 {
		t.Errorf("%v allocations for a thousand revisions, want at most 100", allocs)
	}
}

func TestDriftKeepsOnlyTheLatestRevisions(t *testing.T) {
	var d drift
	for rev := range uint64(100) {
		d.remember([]driftReport{{driftGroup{rev: kv.Rev{Rev: rev}}, "a", "1", false}})
	}
	expect(t, len(d.hashes), driftGroups+1)
	expect(t, d.hashes[driftGroup{rev: kv.Rev{Rev: 99 - driftGroups}}]["a"], "1")
}
