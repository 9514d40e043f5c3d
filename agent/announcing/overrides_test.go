package announcing_test

import "testing"

func TestDrainOutlivesALostLeaseButNotItsProcess(t *testing.T) {
	const first, second = `,"startedAt":"1999-12-31T10:00:00.5Z"`, `,"startedAt":"1999-12-31T11:00:00.5Z"`
	for _, test := range []struct {
		before, after string
		draining      bool
	}{{first, first, true}, {first, second, false}, {"", "", false}} {
		bubble(t, func(t *testing.T, n *node) {
			n.gateways.confirm("a", "b", "c")
			lost := n.announce("one", test.before)
			if _, err := n.Drain(t.Context(), key, "by eve"); err != nil {
				t.Fatal(err)
			}
			lost.Close()
			defer n.announce("one", test.after).Close()
			if _, draining := n.stored("one"); draining != test.draining {
				t.Errorf("%+v: draining is %t", test, draining)
			}
		})
	}
}
