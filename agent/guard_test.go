package agent_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"grapevine/agent/agenttest"
	"grapevine/internal/testing/testutil"
)

// answerOf returns the response of a node's API, or its failure.
func answerOf(n *agenttest.Node, method, path, body string) string {
	var answer json.RawMessage
	if _, err := n.Call(method, path, body, &answer); err != nil {
		return err.Error()
	}
	return string(answer)
}

func TestDrainIsRefusedBesideADeadInstance(t *testing.T) {
	t.Parallel()
	nodes := readyVoters(t)
	announceAt(t, nodes[0], "shop", backend(t, "first"), nodes)
	announceAt(t, nodes[1], "shop", testutil.RefusingURL(), nodes)
	testutil.Contains(t, drain(nodes[0], false), "no other node has a usable instance of shop (node-2, for gateway")
	testutil.Contains(t, answerOf(nodes[2], http.MethodGet, "/v1/instances?route=shop", ""), "lastUsable")
	testutil.Contains(t, answerOf(nodes[2], http.MethodPut, "/v1/instances/shop/node-1/weight", `{"weight":0}`), "no other usable instance")
}

func TestDrainedHostIsTheLastResortUnlessItsLossIsAccepted(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	nodes := readyVoters(t)
	announceAt(t, nodes[0], "shop", backend(t, "first"), nodes)
	announceAt(t, nodes[1], "shop", backend(t, "second"), nodes)
	mustDrain(t, nodes[0], true)
	awaitDrain(nodes[0], isDone)
	nodes[2].Await("the offer", func() bool {
		return strings.Contains(answerOf(nodes[2], http.MethodGet, "/v1/instances", ""), "lastResort")
	})
	nodes[1].MustCall(http.MethodPost, "/v1/instances/shop/node-2/drain", "{}", nil)
	_, body := nodes[2].Get("/")
	testutil.Contains(t, body, "first")

	mustDrain(t, nodes[0], true)
	awaitDrain(nodes[0], isDone)
	if _, body := nodes[2].Get("/"); strings.Contains(body, "first") {
		t.Error("the instance serves although its loss is accepted")
	}
}

func TestDrainingTheLastWorkingDestinationGivesANotice(t *testing.T) {
	t.Parallel()
	n := agenttest.Start(t, 1)[0]
	awaitReady(n)
	const key = "/v1/kv/gateway/clusters/shop"
	cluster := fmt.Sprintf(`{"destinations":{"good":{"address":%q},"dead":{"address":%q}}}`, backend(t, "good"), testutil.RefusingURL())
	n.MustCall(http.MethodPut, key+"?wait=all", cluster, nil)
	for change, wantsNotice := range map[string]bool{
		`"good":{"status":"draining"}`: true,
		`"good":{"weight":0}`:          true,
		`"dead":{"status":"draining"}`: false,
		`"good":{"status":"draining"},"new":{"address":"` + backend(t, "new") + `"}`: false,
	} {
		answer := answerOf(n, http.MethodPatch, key+"?dryRun=1", `{"destinations":{`+change+`}}`)
		testutil.Contains(t, answer, "dryRun")
		if got := strings.Contains(answer, "no other usable destination of shop"); got != wantsNotice {
			t.Errorf("%s: has the notice: %t, want %t: %s", change, got, wantsNotice, answer)
		}
	}
}
