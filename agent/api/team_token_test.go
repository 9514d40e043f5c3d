package api_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"grapevine/agent/api"
	"grapevine/agent/apitoken"
	"grapevine/internal/testing/testutil"
)

const searchTeam = `{"name":"search","role":"write","prefixes":["gateway/routes/search-*","gateway/clusters/search-*"],"hosts":["search.example.com"]}`

func TestHostsAndPathsOfTokens(t *testing.T) {
	n := startNode(t)
	for limits, says := range map[string]string{
		`"hosts":["a.test"]`:                   "add --prefix",
		`"paths":["/a/**"]`:                    "add --prefix",
		`"prefixes":["app/"],"hosts":["a b"]`:  `host "a b"`,
		`"prefixes":["app/"],"paths":["a/**"]`: `path "a/**"`,
		`"prefixes":["app/"],"paths":["/a"` + strings.Repeat(`,"/a"`, 100) + `]`: "at most 100",
	} {
		p := problem(t, n.socket.do("POST", "/v1/access", `{"name":"t","role":"write",`+limits+`}`), 400, "bad_request")
		if !strings.Contains(p.Detail, says) {
			t.Errorf("%.80s: %q, want %q", limits, p.Detail, says)
		}
	}
	n.token(`{"name":"t","role":"write","prefixes":["app/"],"hosts":["*.a.test"],"paths":["/a/**"]}`)
	listed := want[api.AccessList](t, n.socket.do("GET", "/v1/access", ""), 200).Tokens[0]
	if !slices.Equal(listed.Hosts, []string{"*.a.test"}) || !slices.Equal(listed.Paths, []string{"/a/**"}) {
		t.Errorf("listed: %+v", listed)
	}
}

// Earlier releases compare a secret with the field hash, and ignore the fields that they don't know.
func TestOnlyTokensThatEarlierReleasesUnderstandHaveTheirHash(t *testing.T) {
	n := startNode(t)
	for name, limits := range map[string]string{
		"plain": `["app/"]`, "star": `["app/a*"]`, "hosts": `["app/"],"hosts":["a.test"]`, "paths": `["app/"],"paths":["/a"]`,
	} {
		token := n.token(`{"name":"` + name + `","role":"write","prefixes":` + limits + `}`)
		want[api.Written](t, n.tcp.do("PUT", "/v1/kv/app/a"+name, "1", token), 201)
		stored := n.socket.do("GET", "/v1/kv/"+apitoken.Prefix+name, "").body
		if rejected := strings.Contains(stored, `"hash":""`); rejected == (name == "plain") {
			t.Errorf("stored: %s", stored)
		}
	}
}

func TestTeamTokenIsForwardedInAParameterThatEarlierReleasesRefuse(t *testing.T) {
	first, _, passed := twoNodes(t)
	token := first.token(searchTeam)
	const route = `{"hosts":["search.example.com"],"path":"/","respond":{}}`
	want[api.Written](t, first.tcp.do("PUT", "/v1/kv/gateway/routes/search-web?node=edge-2", route, token), 201)
	if len(*passed) != 1 || !strings.Contains((*passed)[0], "search.example.com") {
		t.Errorf("forwarded queries: %q", *passed)
	}
	problem(t, first.tcp.do("PUT", "/v1/kv/gateway/routes/search?node=edge-2", route, token), 403, "denied")
	problem(t, first.tcp.do("PUT", "/v1/kv/gateway/routes/search-web?node=edge-2&tokenScope=[]", route, token), 400, "bad_request")
}

func TestTeamDrainsAndWeightsOnlyItsOwnInstances(t *testing.T) {
	for _, bare := range []bool{false, true} {
		n := startNode(t, func(s *setup) {
			newTrio().in(s)
			s.Node = func() api.Node { return api.Node{ID: nodeID} }
			s.bare = bare
		})
		announced(n)
		testutil.Eventually(t, "the service", func() bool { return len(n.gateway.Table().Services()) == 1 })
		for i, c := range []struct {
			limits string
			status int
		}{
			{`"role":"write","prefixes":["gateway/routes/shop*"],"paths":["/shop/**"]`, 200},
			{`"role":"read","prefixes":["gateway/routes/shop*"],"paths":["/shop/**"]`, 403},
			{`"role":"write","prefixes":["gateway/routes/shop*"]`, 403},
			{`"role":"write","prefixes":["gateway/routes/search*"],"paths":["/shop/**"]`, 403},
			{`"role":"write","prefixes":["gateway/clusters/shop*"],"paths":["/shop/**"]`, 403}, // the route has another owner
		} {
			token := n.token(fmt.Sprintf(`{"name":"t%d",%s}`, i, c.limits))
			for _, r := range [][3]string{{"POST", "drain"}, {"DELETE", "drain"}, {"PUT", "weight", `{"weight":5}`}, {"DELETE", "weight"}} {
				if got := n.tcp.do(r[0], "/v1/instances/shop/one/"+r[1], r[2], token); got.status != c.status {
					t.Errorf("%s %s with %s, without a gateway: %t: got %d %s, want %d", r[0], r[1], c.limits, bare, got.status, got.body, c.status)
				}
			}
		}
		// The response doesn't reveal which instances other owners have.
		problem(t, n.tcp.do("POST", "/v1/instances/pay/none/drain", "", n.token(searchTeam)), 403, "denied")
	}
}
