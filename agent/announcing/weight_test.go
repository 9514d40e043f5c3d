package announcing_test

import (
	"errors"
	"strings"
	"testing"

	"grapevine/agent/announcing"
)

func TestWeightByOperator(t *testing.T) {
	bubble(t, func(t *testing.T, n *node) {
		want := func(when, weights string) {
			t.Helper()
			value, _ := n.stored("one")
			for weight := range strings.FieldsSeq(weights) {
				if !strings.Contains(value, weight) || strings.Count(strings.ToLower(value), `weight"`) != len(strings.Fields(weights)) {
					t.Errorf("%s: got %s, want %s", when, value, weights)
				}
			}
		}
		set := func(weight *int) {
			t.Helper()
			if err := n.SetWeight(key, weight); err != nil {
				t.Fatal(err)
			}
		}
		first := n.announce("one", "")
		set(new(0))
		if _, err := first.Beat(announcing.Heartbeat{Weight: new(3)}); err != nil {
			t.Fatal(err)
		}
		want("after a heartbeat", `"weight":3 "operatorWeight":0`)
		n.announce("one", "")
		want("after a new connection", `"operatorWeight":0`)

		n.Leases.Close()
		n.Leases = announcing.New(announcing.Options{Node: self, Own: n.own, Store: n.store, Gateways: n.gateways, Logger: quiet()})
		defer n.Leases.Close()
		set(new(7))
		last := n.announce("one", "")
		want("after a restart", `"operatorWeight":7`)
		if _, err := last.Beat(announcing.Heartbeat{Weight: new(3)}); err != nil {
			t.Fatal(err)
		}
		set(nil)
		want("after a reset", `"weight":3`)

		last.Close()
		if err := n.SetWeight(key, new(1)); !errors.As(err, new(*announcing.NoLeaseError)) {
			t.Errorf("for an instance that is gone: %v", err)
		}
	})
}

func TestInstanceCannotAnnounceOperatorWeight(t *testing.T) {
	_, err := announcing.Parse([]byte(`{"routeId":"shop","path":"/shop","address":"http://10.0.0.5:80","operatorWeight":9}`))
	if err == nil || !strings.Contains(err.Error(), "can only be set with agent instances weight") {
		t.Errorf("got %v", err)
	}
}
