package cli

import (
	"strings"
	"testing"
)

func TestRoutesList(t *testing.T) {
	n := startNode(t)
	line := "routes list"
	n.call(line).check(t, line, 0, "", "no routes at revision 0\n")
	line = "routes list -o json"
	n.call(line).check(t, line, 0, "[]\n", "")
	n.must("config set gateway/routes/booking " + bookingRoute)
	line = "routes list"
	n.call(line).check(t, line, 0, ""+
		"ID       ORDER  HOST  PATH                    TARGET                 SOURCE    REV  STATE\n"+
		"booking  0      -     /booking/{**catch-all}  http://ADDRESS  operator  1    live\n", "")
	line = "routes list -o name"
	n.call(line).check(t, line, 0, "booking\n", "")
}

func TestStatus(t *testing.T) {
	n := startNode(t)
	n.must("config set gateway/routes/booking " + bookingRoute)
	r := n.must("status")
	for _, want := range []string{"node     test (", "version  0.0.1", "ready    yes", "the dashboard is at http://127.0.0.1:", "store    revision 1, 1 key", "table    revision 1, 1 route, hash ", "in memory"} {
		if !strings.Contains(r.stdout, want) {
			t.Errorf("status does not contain %q:\n%s", want, r.stdout)
		}
	}
	if r := n.must("status -o name"); r.stdout != "test\n" {
		t.Errorf("status -o name: %q", r.stdout)
	}
	if r := n.must("status -o json"); !strings.Contains(r.stdout, `"rev": "1.1"`) {
		t.Errorf("status -o json: %s", r.stdout)
	}
}
