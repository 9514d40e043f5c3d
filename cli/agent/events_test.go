package main

import (
	"crypto/x509"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"grapevine/agent/events"
	"grapevine/gateway/certs/certstest"
	"grapevine/internal/testing/testutil"
)

// eventReceiver is a webhook.
type eventReceiver struct {
	down     atomic.Bool
	mu       sync.Mutex // guards received
	received []events.Event
}

func (r *eventReceiver) ServeHTTP(w http.ResponseWriter, request *http.Request) {
	var e events.Event
	authorized := request.URL.RawQuery == "token=hunter2" && request.Header.Get("Webhook-Signature") != "" && request.Header.Get("X-Key") == "hunter2"
	if r.down.Load() || !authorized || json.NewDecoder(request.Body).Decode(&e) != nil {
		w.WriteHeader(http.StatusServiceUnavailable)
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.received = append(r.received, e)
}

// wantOnce checks that the webhook got no other event for the problem before its end.
func (r *eventReceiver) wantOnce(t *testing.T, begin events.Event) {
	t.Helper()
	r.mu.Lock()
	defer r.mu.Unlock()
	got := slices.DeleteFunc(slices.Clone(r.received), func(e events.Event) bool { return e.Subject != begin.Subject || e.Kind.Matches([]string{"quorum"}) })
	if begin.Deliveries["ops"].State == events.Pending { // a request of the killed leader may have arrived late
		got = slices.CompactFunc(got, func(a, b events.Event) bool { return a.ID == b.ID })
	}
	if len(got) < 2 || got[0].ID != begin.ID || got[1].Resolves != begin.ID {
		t.Errorf("want event %s and then its end, got %+v", begin.ID, got)
	}
}

// awaitEvent waits until each node lists an event with this text, whose delivery has this state.
func awaitEvent(nodes []*clusterNode, text, state string) (found events.Event) {
	for _, n := range nodes {
		n.t.Helper()
		n.await(fmt.Sprintf("the event %q (%s)", text, state), func(clusterStatus) bool {
			var list events.EventList
			_, body, _ := n.api("GET", "/v1/events", "")
			return json.Unmarshal([]byte(body), &list) == nil && slices.ContainsFunc(list.Events, func(e events.Event) bool {
				found = e
				return strings.Contains(e.Text, text) && e.Deliveries["ops"].State == state
			})
		})
	}
	return found
}

// A webhook gets each event once, although three nodes see the problem and the leader is killed. The package
// agent/events tests more cases in fake time.
func TestEventsOfThreeNodes(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	var healthy atomic.Bool
	backend := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if !healthy.Load() {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	}))
	defer backend.Close()
	receiver := new(eventReceiver)
	server := httptest.NewServer(receiver)
	defer server.Close()
	nodes := startCluster(t, 3)
	set := func(key, value string) { // the write is repeated, because a busy cluster may elect another leader
		nodes[0].await("a write of "+key, func(clusterStatus) bool {
			status, _, _ := nodes[0].api("PUT", "/v1/kv/gateway/"+key+"?wait=all", value)
			return done(status)
		})
	}
	set("secrets/url", `{"value":"`+server.URL+`/?token=hunter2"}`)
	set("secrets/key", `{"value":"hunter2"}`)
	set("config/events", `{"recoverAfter":"1s","forgottenAfter":"1s","webhooks":{"ops":{"url":"secret:url","secret":"secret:key","headers":{"X-Key":"secret:key"}}}}`)
	set("clusters/shop", `{"destinations":{"a":"`+backend.URL+`"},"health":{"active":{"path":"/","interval":"1s"}}}`)
	sent := awaitEvent(nodes, "of cluster shop fails: the health check fails: ", events.Sent)

	receiver.down.Store(true)
	set("maintenance", `{"enabled":true,"reason":"deploy"}`)
	pending := awaitEvent(nodes, "without an end (deploy)", events.Pending)
	leader := awaitLeader(t, nodes)
	leader.kill()
	nodes = without(nodes, leader)
	receiver.down.Store(false)
	awaitEvent(nodes, pending.Text, events.Sent)

	healthy.Store(true)
	set("maintenance", `{"enabled":false}`)
	awaitEvent(nodes, "of cluster shop no longer fails", events.Sent)
	awaitEvent(nodes, "the maintenance of the gateway was ended", events.Sent)
	awaitEvent(nodes, "node "+leader.name+" is down", events.Sent)
	receiver.wantOnce(t, sent)
	receiver.wantOnce(t, pending)
	if !long {
		return
	}

	nodes[1].kill()
	lost := awaitEvent(nodes[:1], "node "+nodes[0].name+" finds no leader", events.Sent)
	nodes[1] = startNode(t, leader.name, leader.dir, "--gossip", leader.gossip)
	awaitEvent(nodes, "node "+leader.name+" is no longer down", events.Sent)
	if restored := awaitEvent(nodes, "can be changed again", events.Sent); restored.Resolves != lost.ID {
		t.Errorf("got %+v, want the end of %+v", restored, lost)
	}
}

// Each part of a node reports its problems with their reasons.
func TestSourcesOfEvents(t *testing.T) {
	testutil.Extended(t)
	t.Parallel()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/shop" {
			w.WriteHeader(http.StatusServiceUnavailable)
		} else {
			http.NotFound(w, r)
		}
	}))
	defer server.Close()
	n := startNode(t, "node-1", t.TempDir(), "--https", "127.0.0.1:0")
	await := func(text string) { awaitEvent([]*clusterNode{n}, text, "") }
	setCertificate := func(lifetime time.Duration) {
		pair := certstest.NewAuthority(t, "CA").IssueWith(t, func(c *x509.Certificate) {
			c.NotBefore, c.NotAfter = time.Now().AddDate(0, 0, -80), time.Now().Add(lifetime)
		}, "example.com")
		n.must("PUT", "/v1/kv/gateway/certs/main", fmt.Sprintf(`{"cert":%q,"key":%q}`, pair.CertPEM(), pair.KeyPEM()))
	}
	var status struct{ Listeners struct{ HTTP, Admin string } }
	if err := json.Unmarshal([]byte(n.must("GET", "/v1/status", "")), &status); err != nil {
		t.Fatal(err)
	}
	own := "http://" + status.Listeners.Admin // webhooks must not reach the agent's own API
	setCertificate(time.Hour)
	for _, kv := range [][2]string{
		{"config/events", `{"recoverAfter":"1s","webhooks":{"own":{"url":"` + own + `/v1/status"}}}`},
		{"config/acme", `{"email":"ops@example.com","hosts":["shop.example.com"],"directory":"` + server.URL + `/directory"}`},
		{"clusters/shop", `{"destinations":{"a":"` + server.URL + `"},"health":{"passive":{"maxEjectedPercent":100,"ejectFor":"1h"}},` +
			`"resilience":{"circuitBreaker":{"failureThreshold":5,"minimumThroughput":5,"sampling":"1h"}}}`},
		{"routes/shop", `{"path":"/shop","cluster":"shop"}`},
		{"routes/tls", `{"path":"/tls","backends":["https://` + server.Listener.Addr().String() + `"]}`}, // the server has no TLS
	} {
		n.must("PUT", "/v1/kv/gateway/"+kv[0], kv[1])
	}
	for _, path := range slices.Repeat([]string{"/shop", "/tls"}, 5) {
		if ask(http.DefaultClient, "http://"+status.Listeners.HTTP+path) == nil {
			t.Fatalf("%s works", path)
		}
	}
	await("of cluster shop fails: 5 requests in a row failed, the last one with status 503")
	await("of cluster tls fails: it accepts no connections: ")
	await("the circuit breaker of cluster shop is open")
	await("certificate main must be replaced: it is valid until ")
	await("certificate shop.example.com can't be obtained or renewed: ")
	if exit, _, stderr := n.cli("events", "--test", "own"); exit != 1 || !strings.Contains(stderr, "gives access to the agent") {
		t.Errorf("a webhook that is the agent's API: exit %d, %s", exit, stderr)
	}

	setCertificate(1000 * time.Hour)
	n.must("POST", "/v1/clusters/reset-breaker", `{"cluster":"shop"}`)
	n.must("DELETE", "/v1/kv/gateway/routes/tls", "")
	n.must("DELETE", "/v1/kv/gateway/config/acme", "")
	await("certificate main was replaced")
	await("the circuit breaker of cluster shop is no longer open")
	await("of cluster tls no longer fails: it was removed")
	await("certificate shop.example.com no longer fails")
	if _, _, stderr := n.cli("events"); !strings.HasPrefix(stderr, "notice: webhook own has not received ") {
		t.Errorf("agent events says %q", stderr)
	}
}
