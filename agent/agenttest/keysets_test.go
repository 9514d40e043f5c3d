package agenttest_test

import (
	"context"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/agent/agenttest"
	"grapevine/agent/api"
	"grapevine/gateway/auth/jwtauth/jwttest"
	"grapevine/gateway/auth/keyset"
	"grapevine/gateway/auth/keyset/oidctest"
	"grapevine/internal/testing/memnet"
	"grapevine/internal/testing/testutil"
)

// hasKeys reports whether a node has the keys of the provider main.
func hasKeys(n *agenttest.Node) bool {
	status, _ := n.Call(http.MethodGet, "/v1/kv/gateway/jwks/main", nil, nil)
	return status == http.StatusOK
}

func providers(issuer string) string {
	return fmt.Sprintf(`{"providers":{"main":{"authority":%q,"audience":%q,"requireHttpsMetadata":false}}}`, issuer, oidctest.Audience)
}

// The keys of a provider can be read but not written. They are deleted with the provider.
func TestKeySetOfProvider(t *testing.T) {
	testutil.Extended(t)
	t.Parallel()
	server := oidctest.Start(t)
	n := agenttest.Start(t, 1)[0]
	n.Set("gateway/config/auth", providers(server.Issuer), "all")
	var stored keyset.Document
	read := func() bool {
		_, err := n.Call(http.MethodGet, "/v1/kv/gateway/jwks/main", nil, &stored)
		return err == nil
	}
	n.Await("the keys", read)
	if stored.Issuer != server.Issuer || !strings.Contains(string(stored.Keys), `"kid":"key-`) || strings.Contains(string(stored.Keys), `"d"`) {
		t.Errorf("stored %+v", stored)
	}
	for method, path := range map[string]string{http.MethodPut: "/v1/kv/gateway/jwks/main", http.MethodDelete: "/v1/kv/gateway/jwks/?recurse=1"} {
		if status, err := n.Call(method, path, `{"keys":{}}`, nil); status != http.StatusBadRequest {
			t.Errorf("%s %s: %d, %v", method, path, status, err)
		}
	}
	server.SetDown(true)
	n.Set("gateway/config/auth", providers(server.Issuer+"/other"), "all")
	n.Await("an alarm", func() bool {
		var status api.Status
		n.MustCall(http.MethodGet, "/v1/status", nil, &status)
		return strings.Contains(strings.Join(status.ProviderAlarms, "\n"), "provider main: its keys can't be fetched since ")
	})
	response, err := http.Get("http://" + n.Addresses()["admin"] + "/metrics")
	if err != nil {
		t.Fatal(err)
	}
	metrics, err := io.ReadAll(response.Body)
	response.Body.Close()
	if err != nil || !strings.Contains(string(metrics), `grapevine_provider_keys_failing_seconds{provider="main"}`) {
		t.Errorf("the metric is missing: %v", err)
	}
	n.MustCall(http.MethodDelete, "/v1/kv/gateway/config/auth", nil, nil)
	n.Await("no keys", func() bool { return !read() })
}

// The certificate authority of a provider can be a secret of the cluster.
func TestProviderWithPrivateAuthority(t *testing.T) {
	t.Parallel()
	issuer := jwttest.New("")
	server := httptest.NewTLSServer(issuer)
	defer server.Close()
	issuer.URL = server.URL
	n := agenttest.Start(t, 1)[0]
	authority := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	n.Set("gateway/secrets/id-ca", fmt.Sprintf(`{"value":%q}`, authority), "all")
	n.Set("gateway/config/auth", fmt.Sprintf(`{"providers":{"main":{"authority":%q,"ca":"secret:id-ca"}}}`, issuer.URL), "all")
	n.Await("the keys", func() bool { return hasKeys(n) })
}

// The provider replaces its key while clients send requests to all nodes. No request fails. Then tokens with
// unknown key ids cause only one fetch of the provider's keys. At the end, a node restarts while the provider is
// down, and still accepts valid tokens.
func TestTokensDuringRotation(t *testing.T) {
	testutil.Extended(t)
	server := oidctest.Start(t)
	nodes := agenttest.Start(t, 3)
	nodes[0].Set("gateway/config/auth", providers(server.Issuer), "all")
	nodes[0].Await("the keys", func() bool { return hasKeys(nodes[0]) })
	// Gateways that serve this write also serve the keys. One without them would ask for them, and start the cooldown.
	nodes[0].Set("gateway/routes/shop", `{"path":"/shop","respond":{"body":"hello"},"requireAuth":true}`, "all")
	client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 100}}
	defer client.CloseIdleConnections()
	get := func(n *agenttest.Node, token string, want int) error {
		request, err := http.NewRequest(http.MethodGet, "http://"+n.Addresses()["http"]+"/shop", nil)
		if err != nil {
			return err
		}
		request.Header.Set("Authorization", "Bearer "+token)
		response, err := client.Do(request)
		if err != nil {
			return err
		}
		defer response.Body.Close()
		if body, err := io.ReadAll(response.Body); err != nil || response.StatusCode != want {
			return fmt.Errorf("%s: %s %s %v", n.Config.Node, response.Status, body, err)
		}
		return nil
	}

	const rate = 500 // requests per second, unless the machine is slower
	length := 3 * time.Second
	if os.Getenv("GRAPEVINE_LONG") != "" {
		length = 30 * time.Second
	} else if testutil.Short() {
		length = time.Second
	}
	first := server.Token()
	var token atomic.Pointer[string]
	token.Store(&first)
	var sending sync.WaitGroup
	var sent, renewed, failed atomic.Int64
	ticker := time.NewTicker(time.Second / rate)
	defer ticker.Stop()
	began, rotated := time.Now(), false
	for i := 0; time.Since(began) < length || renewed.Load() < 100 && time.Since(began) < agenttest.WaitTimeout; i++ {
		<-ticker.C
		if !rotated && time.Since(began) > length/2 {
			rotated = true
			sending.Go(func() {
				server.Rotate(true)
				next := server.Token()
				token.Store(&next)
			})
		}
		sending.Go(func() {
			used := token.Load()
			if err := get(nodes[i%len(nodes)], *used, http.StatusOK); err != nil && failed.Add(1) < 10 {
				t.Error(err)
			}
			sent.Add(1)
			if used != &first {
				renewed.Add(1)
			}
		})
	}
	sending.Wait()
	t.Logf("%d requests in %v, %d of them with the new key, %d failed", sent.Load(), time.Since(began), renewed.Load(), failed.Load())

	before := server.Fetches()
	began = time.Now()
	old := base64.RawURLEncoding.EncodeToString(fmt.Appendf(nil, `{"iss":%q,"iat":%d,"exp":%d}`, server.Issuer, began.Add(-time.Hour).Unix(), began.Add(time.Hour).Unix()))
	for i := range 300 {
		header := base64.RawURLEncoding.EncodeToString(fmt.Appendf(nil, `{"alg":"RS256","typ":"at+jwt","kid":"invented-%d"}`, i))
		if err := get(nodes[i%len(nodes)], header+"."+old+first[strings.LastIndexByte(first, '.'):], http.StatusUnauthorized); err != nil {
			t.Error(err)
		}
	}
	if fetches := server.Fetches() - before; fetches > 1+int(time.Since(began)/keyset.Cooldown) {
		t.Errorf("300 invented keys caused %d fetches in %v", fetches, time.Since(began))
	}

	// They don't lead to a 401 for a valid token with a newer key, which can't be fetched before the end of the cooldown.
	server.Rotate(true)
	newest := server.Token()
	for _, n := range nodes {
		if err := get(n, newest, http.StatusServiceUnavailable); err != nil && get(n, newest, http.StatusOK) != nil {
			t.Errorf("with a new key after the invented ones: %v", err)
		}
	}

	server.SetDown(true)
	client.CloseIdleConnections() // the node waits a while for the first request of connections that had none
	nodes[2].Stop()
	nodes[2] = nodes[2].Again()
	for _, n := range nodes {
		if err := get(n, *token.Load(), http.StatusOK); err != nil {
			t.Errorf("while the provider is down: %v", err)
		}
	}
}

// withProvider runs a test in fake time, in a cluster of three voters and an edge that all have the provider's keys.
func withProvider(t *testing.T, test func(t *testing.T, s *agenttest.Simulation, server *oidctest.Server)) {
	if raceEnabled {
		t.Skip("is too slow with the race detector; runs without it")
	}
	server := oidctest.Start(t) // outside the bubble, because time stands still while a server in it waits for connections
	synctest.Test(t, func(t *testing.T) {
		network := memnet.New(1)
		network.SetDelay(200*time.Microsecond, 2*time.Millisecond)
		s := agenttest.Simulate(t, network, 3)
		s.Grow(1, "edge")
		s.Nodes[3].MustSet("gateway/config/auth", providers(server.Issuer))
		s.AwaitAll("the keys", time.Minute, func(n *agenttest.Simulated) bool { return keysAt(n, server) != "" })
		if fetches := server.Fetches(); fetches != 1 {
			t.Errorf("the keys were fetched %d times, want once", fetches)
		}
		test(t, s, server)
	})
}

// keysAt returns the keys that a node uses.
func keysAt(n *agenttest.Simulated, server *oidctest.Server) string {
	if d := n.Gateway.KeySets().Get("main", server.Issuer); d != nil {
		return string(d.Keys)
	}
	return ""
}

// refresh makes a node refresh the provider's keys, as if its gateway had received a token with an unknown key
// id. It returns the keys.
func refresh(t *testing.T, n *agenttest.Simulated) string {
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
	defer cancel()
	d, err := n.Keys.Refresh(ctx, "main")
	if d == nil {
		t.Errorf("%s: %v", n.Name, err)
		return ""
	}
	return string(d.Keys)
}

// Unknown key ids at all nodes cause one fetch for each cooldown in the whole cluster.
func TestUnknownKeysInACluster(t *testing.T) {
	testutil.Extended(t)
	withProvider(t, func(t *testing.T, s *agenttest.Simulation, server *oidctest.Server) {
		before := server.Fetches()
		var asking sync.WaitGroup
		for _, n := range s.Nodes {
			for range 5 {
				asking.Go(func() {
					for range 80 { // for 80 seconds
						refresh(t, n)
						<-time.After(time.Second)
					}
				})
			}
		}
		asking.Wait()
		if fetches := server.Fetches() - before; fetches != 3 { // after 0, 30 and 60 s
			t.Errorf("%d fetches, want 3", fetches)
		}
	})
}

// When a node receives the first token that is signed with a new key, all nodes get this key, even nodes that
// have not received such a token.
func TestKeyRotationInACluster(t *testing.T) {
	testutil.Slow(t)
	withProvider(t, func(t *testing.T, s *agenttest.Simulation, server *oidctest.Server) {
		for _, n := range s.Nodes {
			id := server.Rotate(true)
			if keys := refresh(t, n); !strings.Contains(keys, id) {
				t.Errorf("%s: the new key is missing in %s", n.Name, keys)
			}
			s.AwaitAll("the new key", 5*time.Second, func(other *agenttest.Simulated) bool { return strings.Contains(keysAt(other, server), id) })
			<-time.After(keyset.Cooldown)
		}
	})
}

// A node that can't reach a leader fetches the keys itself. When it reaches a leader again, it uses the same
// keys as all other nodes.
func TestKeysWithoutQuorum(t *testing.T) {
	testutil.Slow(t)
	withProvider(t, func(t *testing.T, s *agenttest.Simulation, server *oidctest.Server) {
		for _, alone := range []*agenttest.Simulated{s.Nodes[0], s.Nodes[3]} {
			s.Partition(alone)
			alone.Await("no leader", time.Minute, func() bool { return alone.Cluster.CutOff() > 0 })
			id := server.Rotate(false)
			if keys := refresh(t, alone); !strings.Contains(keys, id) {
				t.Errorf("%s: the new key is missing in %s", alone.Name, keys)
			}
			s.Network.Heal()
			s.AwaitAll("the keys of all", 15*time.Minute, func(n *agenttest.Simulated) bool {
				return len(n.Gateway.KeySets().Own()) == 0 && strings.Contains(keysAt(n, server), id)
			})
		}
	})
}

// A provider that can't be reached is reported at all nodes, and its last keys stay in use.
func TestOutageOfProvider(t *testing.T) {
	testutil.Slow(t)
	withProvider(t, func(t *testing.T, s *agenttest.Simulation, server *oidctest.Server) {
		server.SetDown(true)
		before := keysAt(s.Nodes[3], server)
		for began := time.Now(); time.Since(began) < 3*time.Minute; <-time.After(10 * time.Second) {
			for _, n := range s.Nodes {
				if refresh(t, n) != before {
					t.Fatalf("%s lost the keys after %v", n.Name, time.Since(began))
				}
			}
		}
		s.AwaitAll("the problem", time.Minute, func(n *agenttest.Simulated) bool {
			problems := n.Keys.Problems()
			return len(problems) == 1 && time.Since(problems[0].Since) > 2*time.Minute
		})
		server.SetDown(false)
		s.AwaitAll("no problem", 2*time.Minute, func(n *agenttest.Simulated) bool { return len(n.Keys.Problems()) == 0 })
		s.Nodes[3].MustSet("gateway/config/auth", `{}`)
		s.AwaitAll("no keys", time.Minute, func(n *agenttest.Simulated) bool { return n.Get("gateway/jwks/main") == "" })
	})
}
