package api_test

import (
	"encoding/json"
	"os"
	"regexp"
	"strings"
	"testing"

	"grapevine/agent/announcing"
	"grapevine/agent/operation"
	"grapevine/gateway/spec"
	"grapevine/internal/testing/testutil"
)

// otherUser returns a client on loopback whose user may not open the socket.
func (n *node) otherUser() *client {
	return n.serveWith(connOf(os.Geteuid()+1, true), operation.TCP, "tcp", "127.0.0.1:0")
}

func TestOtherUsersNeedATokenForAllButProbesAndMetrics(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	document := want[struct {
		Paths map[string]map[string]json.RawMessage
	}](t, n.socket.do("GET", "/v1/openapi.json", ""), 200)
	public := regexp.MustCompile(`^/(metrics|targets|v1/openapi\.json|(health|alive|ready)[a-z/]*)$`)
	parameter := regexp.MustCompile(`\{\w+\}`)
	for name, c := range map[string]*client{
		"another user":    n.otherUser(),
		"an unknown user": n.serveWith(connOf(0, false), operation.TCP, "tcp", "127.0.0.1:0"),
	} {
		for path, methods := range document.Paths {
			for method := range methods {
				r := c.open(strings.ToUpper(method), parameter.ReplaceAllString(path, "x"), "")
				r.Body.Close()
				if isRefused := r.StatusCode == 401; isRefused == public.MatchString(path) {
					t.Errorf("%s: %s %s: got %d", name, method, path, r.StatusCode)
				}
			}
		}
	}
}

func TestOtherUserHasTheRoleOfTheToken(t *testing.T) {
	n := startNode(t)
	other := n.otherUser()
	refusal := problem(t, other.do("GET", "/v1/status", ""), 401, "unauthorized")
	testutil.Contains(t, refusal.Detail, "agent token create NAME --role read")

	token := n.token(`{"name":"ann","role":"read"}`)
	if r := other.do("GET", "/v1/status", "", token); r.status != 200 {
		t.Errorf("with the token: got %d, want 200", r.status)
	}
	problem(t, other.do("PUT", "/v1/kv/app/x", "1", token), 403, "denied")
}

func TestOtherUsersAnnouncements(t *testing.T) {
	t.Parallel()
	const (
		granted  = "Authorization: Bearer granted"
		onSocket = `{"routeId":"shop","path":"/shop","address":"unix:///none/shop.sock"}`
	)
	n := startNode(t)
	other := n.otherUser()
	grant := func(route string) *spec.Announce {
		return &spec.Announce{Grants: []spec.Grant{{Token: spec.TokenHash(announcing.HashToken("granted")), Routes: []string{route}}}}
	}
	for _, row := range []struct {
		name         string
		policy       *spec.Announce
		body, header string
		status       int
	}{
		{"an invented token", nil, instance, granted, 401},
		{"an invented token beside a grant", grant("shop"), instance, "Authorization: Bearer invented", 401},
		{"the token of a grant", grant("shop"), instance, granted, 200},
		{"the token of another route's grant", grant("blog"), instance, granted, 403},
		{"a unix socket", grant("shop"), onSocket, granted, 422},
		{"a token for the API", nil, instance, n.token(`{"name":"shop","role":"announce"}`), 200},
	} {
		n.leases.SetPolicy(row.policy)
		r := other.open("POST", "/v1/announce", row.body, row.header)
		r.Body.Close()
		if r.StatusCode != row.status {
			t.Errorf("%s: got %d, want %d", row.name, r.StatusCode, row.status)
		}
	}
	n.leases.SetPolicy(grant("shop"))
	problem(t, other.do("GET", "/v1/status", "", granted), 401, "unauthorized")
}
