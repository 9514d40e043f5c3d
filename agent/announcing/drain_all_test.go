package announcing_test

import (
	"strings"
	"testing"

	"grapevine/agent/announcing"
)

func TestDrainedHostOffersItsInstancesAsTheLastResort(t *testing.T) {
	bubble(t, func(t *testing.T, n *node) {
		n.gateways.confirm("a", "b", "c")
		n.announce("one", "")
		want := func(when string, isOffered bool) {
			t.Helper()
			entry, _ := n.store.View().Get(key)
			if got := strings.Contains(string(entry.Value), "lastResort"); got != isOffered {
				t.Errorf("%s: the instance is offered: %t, want %t", when, got, isOffered)
			}
		}
		n.DrainAll(announcing.HostDrain{On: true})
		want("after all losses were accepted", false)
		n.DrainAll(announcing.HostDrain{On: true, LastResort: true, Lost: []string{"shop"}})
		want("after its loss was accepted", false)
		n.DrainAll(announcing.HostDrain{On: true, LastResort: true, Lost: []string{"blog"}})
		want("after another loss was accepted", true)
		if _, err := n.Drain(t.Context(), key, "by eve"); err != nil {
			t.Fatal(err)
		}
		want("after its own drain", false)
	})
}

func TestInstanceCannotAnnounceLastResort(t *testing.T) {
	_, err := announcing.Parse([]byte(`{"routeId":"shop","path":"/shop","address":"http://10.0.0.5:80","lastResort":true}`))
	if err == nil || !strings.Contains(err.Error(), "lastResort") {
		t.Errorf("got %v, want an error about lastResort", err)
	}
}
