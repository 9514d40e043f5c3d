package cli

import (
	"testing"

	"grapevine/agent/api"
	"grapevine/agent/membership"
	"grapevine/gateway"
	"grapevine/internal/testing/testutil"
)

func TestClosedRoutesAndRelaxationsAreNoFailure(t *testing.T) {
	const reason = "no Secret lost-users\x1b[2J"
	s := newPrepared(t, map[string]any{
		"GET /v1/status": api.Status{
			Ready: true, Relaxations: []string{"ExternalName Services are allowed"}, Unprotected: []string{"HTTPRoute a/c"},
			Closed: []gateway.ClosedResource{{ManagedBy: "Ingress a/b", Route: "r", Reason: reason}}, MoreClosed: 2,
		},
		"GET /v1/members":        membership.MemberList{},
		"GET /v1/kv/gateway/":    api.Listing{},
		"GET /v1/routes/explain": gateway.Explanation{Route: "r", Status: 503, Closed: reason},
	})
	for line, want := range map[string][]string{
		"status --ready":           {`Ingress a/b: no Secret lost-users\x1b[2J`, "2 more"},
		"routes explain /":         {`closed: no Secret lost-users\x1b[2J`},
		"routes explain -o json /": {`"closed"`, "lost-users"},
		"doctor":                   {"ExternalName Services are allowed", "closed routes: 3", "HTTPRoute a/c"},
	} {
		r, _ := s.call(line)
		if r.exit != 0 {
			t.Errorf("%s: exit %d: %s", line, r.exit, r.stderr)
		}
		testutil.Contains(t, r.stdout, want...)
	}
}
