package rolloutservice

import (
	"fmt"
	"strings"
	"testing"

	"grapevine/gateway/rollout"
)

// gateways parses nodes such as "a:eu:voter". They are ready edges with traffic, unless a word says otherwise.
func gateways(list string) (candidates []candidate, members []Member) {
	for node := range strings.FieldsSeq(list) {
		parts := strings.Split(node, ":")
		has := func(word string) bool { return strings.Contains(node, ":"+word) }
		c := candidate{
			Member{Node: rollout.Node{ID: "id-" + parts[0], Name: parts[0], Region: parts[1]}, Alive: !has("dead"), Gateway: true, Voter: has("voter") || has("leader"), Leader: has("leader")},
			rollout.Report{Used: !has("idle"), Busy: !has("idle")},
		}
		if has("unready") {
			c.Unready = "the node is draining"
		}
		if members = append(members, c.Member); c.Alive {
			candidates = append(candidates, c)
		}
	}
	return candidates, members
}

func TestChoose(t *testing.T) {
	const three = "a::leader b::voter c::voter "
	for _, c := range []struct {
		nodes string
		Selection
		want string // the chosen nodes, and the beginning of a notice; or of the error
	}{
		{three, Selection{Percent: 10}, "b"},
		{three, Selection{Percent: 90}, "b | the canary has 1 of 3 gateways and not 3"},
		{three + "d: e:", Selection{Percent: 10}, "d"},
		{three + "d: e:", Selection{Percent: 41}, "b, d, e"},
		{three + "d::idle e::unready", Selection{Percent: 10}, "b"},
		{"a::leader b::voter c::voter:dead", Selection{Percent: 10}, "none of the 2 ready gateways"},
		{"a::leader b:", Selection{Percent: 99}, "b | the canary has 1 of 2"},
		{"a:eu:leader b:eu c:eu d:eu e:eu f:eu g:us h:us i:us", Selection{Percent: 33}, "b, c, g"},
		{"a:eu:leader b:us c:eu", Selection{Percent: 60}, "c | the canary has 1 of 3"},
		{"a:eu:leader b:us:voter c:asia:voter", Selection{Percent: 10}, "b | no other gateway is in the region of b"},
		{three + "d:", Selection{Nodes: []string{"id-d", "a", "d"}}, "a, d"},
		{three, Selection{Nodes: []string{"b", "c"}}, "node c is one voter too many"},
		{three, Selection{Nodes: []string{"x"}}, `node "x": is not a live gateway`},
		{three + "d::unready", Selection{Nodes: []string{"d"}}, "node d is not ready: the node is draining"},
		{"a::leader:unready b:", Selection{Nodes: []string{"b"}}, "at least one ready gateway must keep the old values"},
	} {
		candidates, members := gateways(c.nodes)
		nodes, baseline, notices, err := choose(c.Selection, candidates, failureTolerance(members))
		got := strings.Join(append([]string{rollout.Names(nodes)}, notices...), " | ")
		if err != nil {
			got = err.Error()
		}
		if !strings.HasPrefix(got, c.want) || err == nil && !strings.Contains(c.want, "|") && got != c.want {
			t.Errorf("%v of %s: %s; want %s", c.Selection, c.nodes, got, c.want)
		}
		for _, n := range nodes {
			if rollout.Includes(baseline, n.ID) || len(baseline) == 0 {
				t.Errorf("%v of %s: baseline %v", c.Selection, c.nodes, baseline)
			}
		}
	}
}

// In a large cluster, the baseline is a sample that includes the small region.
func TestChooseAmongThousands(t *testing.T) {
	list := "leader:eu:leader "
	for i := range 2999 {
		list += fmt.Sprintf("n%d:%s ", i, map[bool]string{false: "eu", true: "us"}[i >= 2969])
	}
	candidates, _ := gateways(list)
	nodes, baseline, _, err := choose(Selection{Percent: 10}, candidates, 0)
	inUS := func(nodes []rollout.Node) (n int) {
		for _, node := range nodes {
			n += strings.Count(node.Region, "us")
		}
		return n
	}
	if err != nil || len(nodes) != 300 || inUS(nodes) != 3 || len(baseline) != maxBaseline || inUS(baseline) != 27 {
		t.Errorf("%d nodes with %d in us, baseline of %d with %d in us, %v; want 300, 3, 100 and 27", len(nodes), inUS(nodes), len(baseline), inUS(baseline), err)
	}
}
