package main

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"grapevine/cli/released"
	"grapevine/gateway/certs/certstest"
	"grapevine/internal/testing/testutil"
)

// A node of the second release stores values that new writes can't have any more. It forms a cluster with a node of
// this version, and is then upgraded on its data directory.
func TestUpgradeFromTheSecondRelease(t *testing.T) {
	t.Parallel() // it spends its time waiting for starts
	backend := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "served") }))
	defer backend.Close()
	const (
		consumer = `{"keys":["8254c329a92850f6d539dd376f4816ee2764517da5e0235514af433164480d7a"],"routes":[]}` // the key is k
		level2   = `{"clientCertificates":{"ca":"secret:ca","mode":"optional","allowPlainHttp":true}}`
	)
	old := startNodeOf(t, released.SecondAgent(t), "old", t.TempDir(), "--gossip", "127.0.0.1:0")
	old.must("PUT", "/v1/kv/gateway/routes/shop", fmt.Sprintf(`{"path":"/shop/{**rest}","backends":[%q]}`, backend.URL))
	old.must("PUT", "/v1/kv/gateway/routes/keyed", `{"path":"/keyed","respond":{"body":"served"},"credentials":{"apiKey":{"query":"key"}}}`)
	old.must("PUT", "/v1/kv/gateway/consumers/all", consumer)
	old.must("PUT", "/v1/kv/gateway/secrets/ca", fmt.Sprintf(`{"value":%q}`, certstest.NewAuthority(t, "clients").CertPEM()))
	edge := startNode(t, "new", t.TempDir(), "--gossip", "127.0.0.1:0", "--join", old.token("edge"))
	all := []*clusterNode{old, edge}
	serves := func(when string) {
		t.Helper()
		for _, n := range all {
			n.await("both nodes", func(s clusterStatus) bool { return s.Alive == 2 && s.Leader != "" })
			testutil.Eventually(t, when+": "+n.name+" accepts the stored consumer", func() bool { return connectOnce(n.proxy, "/keyed?key=k")() == nil })
			if got := n.must("GET", "/v1/kv/gateway/consumers/all", ""); strings.TrimSpace(got) != consumer {
				t.Errorf("%s: %s has the consumer %s", when, n.name, got)
			}
		}
		writeEverywhere(t, all, when)
	}
	serves("mixed")
	if code, body, err := edge.api("PUT", "/v1/kv/gateway/config/https", level2); err != nil || done(code) || !strings.Contains(body, "allowPlainHttp") {
		t.Errorf("a value that the old node can't read: got %d %s %v, want a refusal", code, body, err)
	}

	old.stop()
	*old = *startNode(t, old.name, old.dir, "--gossip", old.gossip)
	serves("upgraded")
	if got := old.must("GET", "/v1/exposure", ""); !strings.Contains(got, "is empty, which allows all") {
		t.Errorf("the stored consumer is not reported: %s", got)
	}
	testutil.Eventually(t, "a value of feature level 2 is accepted", func() bool {
		code, _, err := edge.api("PUT", "/v1/kv/gateway/config/https?wait=all", level2)
		return err == nil && done(code)
	})
}

// Today's leader must not store what a node of the second release can't read or would ignore.
func TestSecondReleaseBlocksLevel2(t *testing.T) {
	t.Parallel()
	program := released.SecondAgent(t)
	leader := startNode(t, "new", t.TempDir(), "--gossip", "127.0.0.1:0")
	const provider = `{"providers":{"main":{"authority":"https://127.0.0.1:1","audience":"a","login":{"clientId":"a"%s}}}}`
	leader.must("PUT", "/v1/kv/gateway/config/auth", fmt.Sprintf(provider, ""))
	startNodeOf(t, program, "old", t.TempDir(), "--gossip", "127.0.0.1:0", "--join", leader.token("edge"))
	testutil.Eventually(t, "the leader knows the old node's level", func() bool {
		return strings.Contains(leader.must("GET", "/v1/kv?prefix=gateway/nodes", ""), `"old"`)
	})
	for _, write := range [][3]string{
		{"PUT", "/v1/kv/gateway/routes/r?canary=old", `{"path":"/r","respond":{}}`},
		{"PUT", "/v1/kv/gateway/routes/r?confirmWithin=1h", `{"path":"/r","respond":{}}`},
		{"POST", "/v1/revocations", `{"subject":"ann"}`},
		{"PUT", "/v1/kv/gateway/config/auth", fmt.Sprintf(provider, `,"userinfo":true`)},
		{"PUT", "/v1/kv/gateway/routes/r", `{"path":"/r","respond":{},"auth":{"tokenQuery":"token"}}`},
		{"PUT", "/v1/kv/gateway/routes/r", `{"path":"/r","backends":["http://127.0.0.1:1"],"cache":"on"}`},
		{"PUT", "/v1/kv/gateway/policies/p", `{"limit":5,"by":"caller","scope":"cluster"}`},
		{"PUT", "/v1/kv/gateway/config/edge", `{"permitLimit":5,"scope":"cluster"}`},
		{"PUT", "/v1/kv/gateway/config/edge", `{"maxBodyBytes":"1MB"}`},
		{"PUT", "/v1/kv/gateway/config/edge", `{"maxInflightBytes":"64MiB"}`},
	} {
		if code, body, err := leader.api(write[0], write[1], write[2]); err != nil || code != http.StatusConflict || !strings.Contains(body, "needs feature level 2") {
			t.Errorf("%s: got %d %s %v, want a refusal", write[1], code, body, err)
		}
	}
	if got := leader.must("POST", "/v1/cache/purge?wait=all", `{"prefix":"/"}`); !strings.Contains(got, `"nodes":2,"of":2`) {
		t.Errorf("a purge, which the old node doesn't need: %s", got)
	}
	for _, by := range []string{"route", "tenant", "all"} {
		leader.must("PUT", "/v1/kv/gateway/policies/"+by+"?wait=all", `{"limit":5,"by":"`+by+`","scope":"cluster"}`)
	}
}
