package api_test

import (
	"strings"
	"testing"
)

func TestDisabledRoutesOfOtherTeamsAreHidden(t *testing.T) {
	n := startNode(t)
	team := n.token(`{"name":"team","role":"read","prefixes":["gateway/routes/own-*"],"hosts":["own.test"]}`)
	n.put("gateway/routes/foreign", `{"path":"/a","respond":{},"enabled":false}`)
	n.put("gateway/routes/own-a", `{"hosts":["own.test"],"path":"/a","respond":{},"enabled":false}`)
	for _, path := range []string{"/v1/routes", "/v1/routes/explain?url=own.test/a"} {
		if r := n.tcp.do("GET", path, "", team); !strings.Contains(r.body, "own-a") || strings.Contains(r.body, "foreign") {
			t.Errorf("%s: %d %s", path, r.status, r.body)
		}
	}
}
