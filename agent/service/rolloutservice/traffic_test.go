package rolloutservice

import (
	"context"
	"strings"
	"testing"
	"time"

	"grapevine/gateway/rollout"
)

func TestCheckTraffic(t *testing.T) {
	const steady, never = "1111111111", "0000000000"
	for _, c := range []struct {
		canary, baseline string // whether a node is busy in each probe
		strict           bool
		problem          string
		refuse, needs    bool
	}{
		{steady, steady, true, "", false, true},
		{steady, never, true, "no requests reach b", true, true},
		{"0011011111", never, true, "no requests reach b", true, true},
		{steady, never, false, "no requests reach b", false, false},
		{never, steady, true, "no requests reach a", false, true},
		{steady, "0000000001", true, "", false, true},
		{"1010010100", never, true, "", false, false},
		{"0001111111", never, true, "", false, false},
	} {
		answers := map[string]*strings.Reader{"a": strings.NewReader(c.canary), "b": strings.NewReader(c.baseline)}
		d := New(Options{Ask: func(_ context.Context, node string, _ rollout.Request) (rollout.Report, error) {
			answer, err := answers[node].ReadByte()
			return rollout.Report{Busy: answer == '1'}, err
		}})
		r := rollout.Record{Nodes: []rollout.Node{{ID: "a", Name: "a"}}, Baseline: []rollout.Node{{ID: "b", Name: "b"}}}
		problem, refuse := d.checkTraffic(t.Context(), &r, c.strict)
		if got, _, _ := strings.Cut(problem, ","); got != c.problem || refuse != c.refuse || r.NeedsTraffic != c.needs {
			t.Errorf("%+v: got %q, %t, %t", c, problem, refuse, r.NeedsTraffic)
		}
	}
}

func TestTrafficMovesToTheCanaryNodes(t *testing.T) {
	const failover = 20 * time.Second
	needsTraffic := func(r *rollout.Rollout) { r.NeedsTraffic = true }
	moves := func(node int, since time.Duration) bool { return (node == 0) == (since >= failover) }
	v, took := scenario{rate: 100, change: needsTraffic, serves: moves}.run(t, 1)
	if !strings.Contains(v.reason, otherForms) || took > failover+10*time.Second {
		t.Errorf("after a failover: got %q after %s", v.reason, took)
	}

	inTurn := func(node int, since time.Duration) bool { return (node == 0) == (since < time.Minute) }
	if v, _ := (scenario{rate: 250, serves: inTurn}).run(t, 1); !v.promote {
		t.Errorf("test requests to one group after the other: got %q", v.reason)
	}
	for seed := range uint64(20) {
		if v, _ := (scenario{rate: 2, change: needsTraffic}).run(t, seed); strings.Contains(v.reason, otherForms) {
			t.Errorf("few requests to all nodes, seed %d: got %q", seed, v.reason)
		}
	}
}

func TestDeletingAUsedRouteIsUndoneWithoutABaseline(t *testing.T) {
	v, took := scenario{
		rate:   250,
		change: func(r *rollout.Rollout) { r.Changes[0].Deleted = true },
		of:     onCanary(behavior{clientErrors: 1}),
		serves: func(node int, _ time.Duration) bool { return node == 0 },
	}.run(t, 1)
	if !strings.Contains(v.reason, "100.0% 4xx") || took > 10*time.Second {
		t.Errorf("got %q after %s, want an abort within 10s", v.reason, took)
	}
}

// A fixed number of clients sends nothing between their timeouts.
func TestHangIsUndoneThoughMostRoundsAreEmpty(t *testing.T) {
	v, took := scenario{
		rate: 250,
		of: func(node int, since time.Duration) behavior {
			if node == 0 {
				return behavior{hangs: 1}
			}
			return usual
		},
		serves: func(node int, since time.Duration) bool { return node > 0 || since%(10*time.Second) == 0 },
	}.run(t, 1)
	if !strings.Contains(v.reason, "unfinished") || took > 15*time.Second {
		t.Errorf("got %q after %s, want an abort within 15s", v.reason, took)
	}
}
