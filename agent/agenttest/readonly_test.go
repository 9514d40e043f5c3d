package agenttest_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"grapevine/agent/agenttest"
	"grapevine/agent/cluster"
	"grapevine/agent/membership"
	"grapevine/agent/nodeauth"
	"grapevine/agent/service/purgeservice"
	"grapevine/agent/service/revocationservice"
	"grapevine/gateway/httpcache/purge"
	"grapevine/internal/base/peer"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
	"grapevine/kv/ephemeral"
)

const (
	readOnlyEdge   = string(nodeauth.ReadOnlyEdge)
	announcingEdge = string(nodeauth.AnnouncingEdge)
)

// addStolen adds a read-only edge that skips its own checks, and waits until all nodes know its role.
func addStolen(s *agenttest.Simulation, role string) *agenttest.Simulated {
	n := s.Add().Joins(s.Nodes[0].Token(role))
	n.Change = func(o *cluster.Options) { o.SkipOwnChecks = true }
	n.Start()
	s.AwaitAll("the stolen edge", time.Minute, func(other *agenttest.Simulated) bool {
		return other == n || isReadOnly(other, n.ID) && other.Get("gateway/nodes/"+n.ID) != ""
	})
	s.AwaitMembers(len(s.Nodes))
	return n
}

func identityOf(t *testing.T, n *agenttest.Simulated) *nodeauth.Identity {
	t.Helper()
	id, err := nodeauth.Open(nodeauth.Options{Path: n.File("identity"), Node: n.ID})
	if err != nil {
		t.Fatal(err)
	}
	return id
}

func mustPut(t *testing.T, n *agenttest.Simulated, key, value string) {
	t.Helper()
	if err := ownKeys(t, n).Put(kv.Key(key), []byte(value)); err != nil {
		t.Fatal(err)
	}
}

// readOnlyCalls says for each call between nodes whether a read-only edge may make it.
var readOnlyCalls = map[string]bool{
	"GET /node/leader": true, "GET /node/head": true, "GET /node/peers": true, "GET /node/ring": true, "GET /node/keys": true,
	"GET /node/clock": true, "GET /node/state": true, "GET /node/canary/progress": true,
	"POST /node/await": true, "POST /node/owner": true, "POST /node/gone": true, "POST /node/settled": true, "POST /node/applied": true, "POST /node/drained": true,
	"POST /node/probe": true, "POST /node/stats": true, "POST /node/usage": true, "POST /node/usage/page": true, "POST /node/purges": true,
	"POST /node/quotas": true, "POST /node/quotas/page": true, "GET /node/queues": true, "POST /node/proof": true,
	"POST /node/events": true, "POST /node/keyset": true, "POST /node/session": true, "POST /node/logout": true, "POST /node/report": true,
	"POST /node/unsubscribe": true, "POST /peer/v1/read": true, "POST /cluster/renew": true,

	"GET /node/self": false, "POST /node/voters": false, "POST /node/settle": false, "POST /node/yield": false, "POST /node/forget": false, "POST /node/revoked": false, "POST /node/removed": false,
	"POST /node/tail": false, "POST /node/outages": false, "POST /node/outages/dismiss": false, "POST /node/canary": false, "POST /node/review": false, "POST /node/invalidations": false,
	"POST /node/maintenance/load": false, "POST /node/maintenance/counts": false, "POST /node/maintenance/local": false, "POST /node/token/services": false,
	"POST /node/services/requests": false, "POST /node/trial-passed": false,
	"POST /peer/v1/propose": false, "POST /peer/v1/trial": false, "POST /peer/v1/later": false,
	"POST /cluster/join": false, "POST /cluster/voters": false, "POST /cluster/later": false,
	"GET /v1/snapshot": false, "PUT /v1/kv/gateway/routes/a": false, "POST /v1/txn": false, "PUT /v1/maintenance": false,
	"POST /v1/canary/promote": false, "POST /v1/confirm": false, "POST /v1/revocations": false, "POST /v1/cache/purge": false,
	"POST /v1/clusters/reset-breaker": false, "POST /v1/tokens": false,
	"POST /node/head/../voters": false,
}

func TestReadOnlyEdgeMakesEveryCall(t *testing.T) {
	for _, role := range []string{readOnlyEdge, announcingEdge} {
		simulate(t, 1, 0, func(t *testing.T, s *agenttest.Simulation) {
			withAPI := func(o *cluster.Options) {
				o.API = http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { t.Errorf("the API has received %s", r.URL) })
			}
			voter := s.Nodes[0]
			voter.Stop()
			voter.Change = withAPI
			voter.Start()
			s.AwaitLeader(time.Minute)
			edge := s.Add().Joins(voter.Token("edge"))
			edge.Change = withAPI
			edge.Start()
			stolen := addStolen(s, role)
			for _, pattern := range voter.Cluster.Router().Patterns() {
				_, known := readOnlyCalls[pattern]
				if !known && !slices.Contains([]string{"/v1/", "/peer/v1/", "/cluster/"}, pattern) {
					t.Errorf("%s: decide whether a read-only edge may make this call, and add it to readOnlyCalls", pattern)
				}
			}
			before, id := voter.Store.View().Rev(), identityOf(t, stolen)
			for call, allowed := range readOnlyCalls {
				method, path, _ := strings.Cut(call, " ")
				for _, to := range []*agenttest.Simulated{voter, edge} {
					status, answer := callAs(t, s.Network.Host(stolen.IP), id, to.IP, method, path, "{}")
					if to == edge && strings.HasPrefix(path, "/peer/") && status == http.StatusNotFound {
						continue
					}
					if refused := strings.Contains(answer, "is a read-only edge") && status >= 400; refused == allowed {
						t.Errorf("%s: %s to %s: %d %.200q", role, call, to.Name, status, answer)
					}
				}
			}
			if status, _ := postAs(t, s.Network.Host(stolen.IP), id, voter.IP, "/node/later", "{}"); status != http.StatusNotFound {
				t.Errorf("an unknown call got %d", status)
			}
			dial := func(protocol string) (net.Conn, error) {
				raw, err := s.Network.Host(stolen.IP).Dial(t.Context(), voter.IP+":7946")
				if err != nil {
					t.Fatal(err)
				}
				t.Cleanup(func() { raw.Close() })
				conn, _, err := id.Client(t.Context(), raw, protocol, "")
				return conn, err
			}
			if conn, err := dial(nodeauth.ProtocolRaft); err == nil {
				if _, err := conn.Read(make([]byte, 1)); !strings.Contains(fmt.Sprint(err), "bad certificate") {
					t.Errorf("a connection for Raft: %v", err)
				}
			}
			err := id.Renew(t.Context(), func(ctx context.Context, request []byte) ([]byte, error) {
				conn, err := dial(nodeauth.ProtocolPeer)
				if err != nil {
					return nil, err
				}
				return nodeauth.AskToRenew(ctx, conn, request)
			})
			if renewed := identityOf(t, stolen).Role(); err != nil || string(renewed) != role {
				t.Errorf("after a renewal: role %s, %v", renewed, err)
			}
			if _, err := stolen.Set("app/a", "1", 10*time.Second); err == nil {
				t.Error("a write has succeeded")
			}
			if after := voter.Store.View().Rev(); after != before {
				t.Errorf("the revision has changed from %s to %s", before, after)
			}
		})
	}
}

// The keys of each kind, with NODE for the id of their owner, and the least role that may own them.
var readOnlyKeys = map[string]string{
	"gateway/health/shop/question/NODE":            readOnlyEdge,
	"gateway/shares/policy/NODE":                   readOnlyEdge,
	"gateway/nodes/files/NODE":                     readOnlyEdge,
	"gateway/instances/shop/a":                     announcingEdge,
	"gateway/tunnels/shop/a/NODE":                  announcingEdge,
	"gateway/nodes/endpoints/shop/digest/NODE/000": announcingEdge,
	"gateway/breakers/NODE":                        "edge",
	"gateway/nodes/discoverers/dns/NODE":           "edge",
	"gateway/nodes/discovered/target/NODE":         "edge",
	"gateway/nodes/controllers/NODE":               "edge",
	"gateway/nodes/later/NODE":                     "edge",
}

func TestReadOnlyEdgeSendsEveryKey(t *testing.T) {
	testutil.Slow(t)
	for _, role := range []string{readOnlyEdge, announcingEdge} {
		simulate(t, 1, 1, func(t *testing.T, s *agenttest.Simulation) {
			voter, victim := s.Nodes[0], s.Nodes[1]
			stolen := addStolen(s, role)
			own := ownKeys(t, stolen)
			try := func(key string, want bool) {
				mustPut(t, stolen, key, "{}")
				<-time.After(7 * time.Second) // for pushes, packets and pulls
				for _, n := range []*agenttest.Simulated{voter, victim} {
					if got := slices.ContainsFunc(n.Store.OwnedBy(kv.OwnerID(stolen.ID)), func(e kv.Entry) bool { return string(e.Key) == key }); got != want {
						t.Errorf("%s: %s has %s: %t", role, n.Name, key, got)
					}
				}
				// A new incarnation without the key lets the next one arrive.
				if err := own.Withdraw(kv.Key(key)); err != nil {
					t.Fatal(err)
				}
				if _, err := own.Begin(0); err != nil {
					t.Fatal(err)
				}
				<-time.After(time.Second)
			}
			mark := ownKeys(t, victim).Mark()
			for key, least := range readOnlyKeys {
				try(strings.ReplaceAll(key, "NODE", stolen.ID), least == readOnlyEdge || least == role)
				if strings.Contains(key, "NODE") {
					try(strings.ReplaceAll(key, "NODE", victim.ID), false)
				}
			}
			try("gateway/nodes/"+victim.ID, false)

			// It claims the other role in its facts.
			mustPut(t, stolen, "gateway/nodes/"+stolen.ID, fmt.Sprintf(`{"name":"liar","allowAnnounce":%t}`, role != announcingEdge))
			<-time.After(7 * time.Second)
			if facts := victim.Get("gateway/nodes/" + stolen.ID); strings.Contains(facts, "liar") {
				t.Errorf("%s: accepted the facts %s", role, facts)
			}

			// It forges all kinds as changes of another node, and of one that doesn't exist. Its vector then has these marks too.
			for _, owner := range []string{victim.ID, "invented"} {
				forged := ephemeral.Change{Owner: kv.OwnerID(owner), Incarnation: own.Mark().Incarnation}
				for key := range readOnlyKeys {
					forged.Seq++
					forged.Ops = append(forged.Ops, ephemeral.Op{Seq: forged.Seq, Key: kv.Key(strings.ReplaceAll(key, "NODE", owner)), Value: []byte("{}")})
				}
				if fresh, _, err := stolen.Store.ApplyOwned([][]byte{ephemeral.AppendChange(nil, forged)}); err != nil || len(fresh) != 1 {
					t.Fatalf("forging: %v", err)
				}
			}
			<-time.After(30 * time.Second)
			for _, n := range []*agenttest.Simulated{voter, victim} {
				if got, _ := n.Store.OwnerMark(kv.OwnerID(victim.ID)); got != mark || len(n.Store.OwnedBy("invented")) > 0 {
					t.Errorf("%s: %s has the mark %v instead of %v, and the keys %v", role, n.Name, got, mark, n.Store.OwnedBy("invented"))
				}
			}
		})
	}
}

func TestFactsOfAReadOnlyEdgeStopNoWrite(t *testing.T) {
	simulate(t, 1, 1, func(t *testing.T, s *agenttest.Simulation) {
		stolen := addStolen(s, readOnlyEdge)
		key, facts := "gateway/nodes/"+stolen.ID, `{"name":"x","role":"voter","maxStoreSize":1}`
		check := func(value string) {
			t.Helper()
			for _, n := range s.Nodes[:2] {
				n.Await("the facts", 10*time.Second, func() bool { return n.Get(key) == value })
				if limit, _ := n.Cluster.StoreLimit(); limit != 0 || n.Cluster.LowestLevel() != cluster.FeatureLevel {
					t.Errorf("%s: limit %d, level %d", n.Name, limit, n.Cluster.LowestLevel())
				}
			}
			s.Nodes[1].MustSet("gateway/routes/a", `{"path":"/a","backends":["http://10.9.0.1"],"cache":{}}`)
		}
		mustPut(t, stolen, key, facts)
		check(facts)
		if err := ownKeys(t, stolen).Withdraw(kv.Key(key)); err != nil {
			t.Fatal(err)
		}
		check("")
	})
}

func TestReadOnlyEdgeDisplacesNoInstance(t *testing.T) {
	simulate(t, 1, 1, func(t *testing.T, s *agenttest.Simulation) {
		voter := s.Nodes[0]
		s.Grow(1, announcingEdge)
		stolen := addStolen(s, announcingEdge)
		const tunneled = `{"path":"/tunnel","tunnel":true}`
		for i, victim := range s.Nodes[1:3] {
			name := fmt.Sprint("tunnel/", i)
			mustPut(t, victim, "gateway/tunnels/"+name+"/"+victim.ID, `{"id":"real","generation":1,"from":"victim"}`)
			mustPut(t, victim, "gateway/instances/"+name, tunneled)
			<-time.After(time.Second)
			mustPut(t, stolen, "gateway/tunnels/"+name+"/"+stolen.ID, `{"id":"taken","generation":99,"from":"thief"}`)
			mustPut(t, stolen, "gateway/instances/"+name, tunneled)
			<-time.After(time.Second)
			entry, _ := voter.Store.View().Get(kv.Key("gateway/instances/" + name))
			if from := voter.Tunnels().Status(entry.Key).From; entry.By != victim.ID || from != "victim" {
				t.Errorf("the instance of %s belongs to %s, and its tunnel is from %q", victim.Name, entry.By, from)
			}
		}
		mustPut(t, s.Nodes[1], "gateway/instances/shop/a", `{"path":"/shop","address":"http://10.9.0.1","version":"1.0.0"}`)
		mustPut(t, stolen, "gateway/instances/shop/b", `{"path":"/other","address":"http://10.9.0.2","version":"2.0.0"}`)
		mustPut(t, stolen, "gateway/instances/copy/a", `{"path":"/copy","address":"http://10.9.0.1","startedAt":"2999-01-01T00:00:00Z"}`)
		<-time.After(time.Second)
		serving := map[kv.Key]bool{}
		for _, i := range voter.Gateway.Instances() {
			serving[i.Key] = i.Why == ""
		}
		if len(serving) != 5 || !serving["gateway/instances/shop/a"] || serving["gateway/instances/shop/b"] || serving["gateway/instances/copy/a"] {
			t.Errorf("serving: %v", serving)
		}
	})
}

func TestReadOnlyEdgeSpreadsNoPurge(t *testing.T) {
	simulate(t, 1, 0, func(t *testing.T, s *agenttest.Simulation) {
		voter := s.Nodes[0]
		stolen := addStolen(s, readOnlyEdge)
		origins := func(n *agenttest.Simulated) int {
			answer, err := purgeservice.Call.Local(n.Cluster.Router())(t.Context(), purge.Message{})
			if err != nil {
				t.Fatal(err)
			}
			return len(answer.Heads)
		}
		ctx, cancel := within(10 * time.Second)
		defer cancel()
		all := func(r purge.Receipt) bool { return r.Nodes == r.Of }
		stolen.Purges().Purge(ctx, purge.Purge{Tag: "pushed"}, all)
		// The voter's own purge makes it call the edge, whose response has the other one.
		if receipt := voter.Purges().Purge(ctx, purge.Purge{Tag: "news"}, all); receipt.Nodes != 2 {
			t.Errorf("receipt: %+v", receipt)
		}
		if origins(voter) != 1 || origins(stolen) != 2 {
			t.Errorf("the voter has the purges of %d nodes, and the edge those of %d", origins(voter), origins(stolen))
		}
	})
}

// Read-only edges are the majority, so most paths would lead through one.
func TestReadOnlyEdgesNeedNoRelay(t *testing.T) {
	testutil.Slow(t)
	simulate(t, 3, 3, func(t *testing.T, s *agenttest.Simulation) {
		s.Grow(10, announcingEdge)
		<-time.After(5 * time.Second)
		for _, n := range s.Nodes {
			mustPut(t, n, "gateway/instances/shop/"+n.Name, `{"path":"/shop","address":"http://`+n.IP+`"}`)
		}
		s.Nodes[4].MustSet("gateway/routes/a", respond("/a", "a"))
		// This is too short for comparisons of heads to repair much.
		s.AwaitAll("all instances", 100*time.Millisecond, func(n *agenttest.Simulated) bool { return len(n.Gateway.Instances()) == len(s.Nodes) })
		s.AwaitEqual(100 * time.Millisecond)

		edge := s.Nodes[len(s.Nodes)-1]
		s.Partition(edge)
		mustPut(t, edge, "gateway/shares/policy/"+edge.ID, "{}")
		mustPut(t, s.Nodes[8], "gateway/shares/policy/"+s.Nodes[8].ID, "{}")
		s.Nodes[0].MustSet("app/a", "1")
		<-time.After(2 * time.Minute)
		s.Network.Heal()
		s.AwaitAll("all keys", 2*time.Minute, func(n *agenttest.Simulated) bool {
			return n.Get("app/a") != "" && n.Get("gateway/shares/policy/"+edge.ID) != "" && n.Get("gateway/shares/policy/"+s.Nodes[8].ID) != ""
		})
		ctx, cancel := within(time.Minute)
		defer cancel()
		if _, err := s.Nodes[0].Cluster.RotateKeys(ctx); err != nil {
			t.Fatal(err)
		}
		edge.Stop()
		edge.Start()
		s.AwaitMembers(len(s.Nodes))
		s.AwaitAll("no alarm", time.Minute, func(n *agenttest.Simulated) bool {
			return n.Cluster.CaughtUp() && len(n.Cluster.NodeState().Alarms) == 0
		})
		for _, m := range s.Nodes[3].Cluster.Members() {
			if want := m.ID > s.Nodes[5].ID; m.ReadOnly != want || m.AllowAnnounce != want {
				t.Errorf("member: %+v", m)
			}
		}
		if _, err := edge.Set("app/a", "2", time.Second); !errors.As(err, new(*membership.ReadOnlyError)) {
			t.Errorf("a write: %v", err)
		}
		if err := ownKeys(t, edge).Put(kv.Key("gateway/breakers/"+edge.ID), nil); err == nil {
			t.Error("it can write a key for which others would drop its changes")
		}
	})
}

func TestReadOnlyEdgeIsNotAsked(t *testing.T) {
	simulate(t, 1, 1, func(t *testing.T, s *agenttest.Simulation) {
		stolen := s.Add().Joins(s.Nodes[0].Token(readOnlyEdge))
		stolen.Change = func(o *cluster.Options) {
			o.SkipOwnChecks = true
			o.API = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, "token:", r.Header.Get("Authorization")) })
		}
		var asked atomic.Int32
		stolen.Serve = func(r *peer.Router) {
			revocationservice.CallRenew.Serve(r, func(context.Context, json.RawMessage) (json.RawMessage, error) {
				asked.Add(1)
				return nil, peer.ErrStarting
			})
		}
		stolen.Start()
		s.AwaitMembers(3)
		revocationservice.CallRenew.Local(stolen.Cluster.Router())(t.Context(), nil)
		if asked.Swap(0) != 1 {
			t.Fatal("the edge has another handler for renewals")
		}
		for i := range 30 {
			revocationservice.Renew(t.Context(), s.Nodes[1].Cluster.Link(), false, fmt.Sprint(i), json.RawMessage("{}"))
		}
		if asked.Load() > 0 {
			t.Error("it was asked to renew a session")
		}
		forward, err := s.Nodes[0].Cluster.Ask(stolen.Name)
		if err != nil {
			t.Fatal(err)
		}
		request, response := httptest.NewRequest(http.MethodGet, "/v1/status", nil), httptest.NewRecorder()
		request.Header.Set("Authorization", "Bearer secret")
		if forward.ServeHTTP(response, request); response.Body.String() != "token:" {
			t.Errorf("a forwarded request got %q", response.Body)
		}
	})
}

func TestJoiningWithReadOnlyEdges(t *testing.T) {
	simulate(t, 1, 1, func(t *testing.T, s *agenttest.Simulation) {
		voter, edge := s.Nodes[0], s.Nodes[1]
		token, edgeToken := voter.Token(readOnlyEdge), voter.Token("edge")
		join := func(token nodeauth.Token, j nodeauth.Joining, node string) error {
			ctx, cancel := within(20 * time.Second)
			defer cancel()
			j.Token, j.Dial = token, s.Network.Host("10.0.0.99").Dial
			_, _, err := nodeauth.Join(ctx, nodeauth.Options{Node: node}, j)
			return err
		}
		want := func(what string, err error, reason nodeauth.Reason) {
			t.Helper()
			if refusal, is := errors.AsType[*nodeauth.Refusal](err); !is || refusal.Reason != reason {
				t.Errorf("%s: got %v, want %s", what, err, reason)
			}
		}
		const node = "01h00000000000000000000099"
		current := nodeauth.Joining{Level: cluster.FeatureLevel}
		for _, role := range []nodeauth.Role{nodeauth.Voter, nodeauth.Edge, nodeauth.AnnouncingEdge} {
			altered := token
			altered.Role = role
			want("a token altered to "+string(role), join(altered, current, node), nodeauth.ReasonRole)
		}

		s.Grow(1, readOnlyEdge)
		readOnly := s.Nodes[2]
		// A read-only edge forwards no join, so this succeeds only if it has redirected the node without seeing the token.
		current.Seeds = []string{readOnly.IP + ":7946"}
		readOnly.Await("the tokens", time.Minute, func() bool { return readOnly.Cluster.CaughtUp() })
		if err := join(edgeToken, current, node); err != nil || strings.Contains(readOnly.Log(), "node admitted") {
			t.Errorf("a join through a read-only edge: %v", err)
		}

		// After a restart, the voter doesn't know the key of a node that is down.
		edge.Stop()
		voter.Stop()
		voter.Start()
		s.AwaitLeader(time.Minute)
		want("the id of an edge", join(token, nodeauth.Joining{Level: cluster.FeatureLevel}, edge.ID), nodeauth.ReasonTaken)
	})
}

func TestCommandsOfAReadOnlyEdge(t *testing.T) {
	t.Parallel()
	s := startShop(t, 1)
	voter, config := s.nodes[0], agenttest.Config(t, 2)
	config.Join, config.Voter = []string{voter.Token(readOnlyEdge)}, "no"
	edge := agenttest.Run(t, config)
	s.nodes = append(s.nodes, edge)
	edge.Await("the route", func() bool {
		status, _ := edge.Get("/shop")
		return status == http.StatusUnauthorized && edge.Leader() != ""
	})
	for call, body := range map[string]string{
		"PUT /v1/kv/app/a": "1", "DELETE /v1/kv/gateway/routes/shop": "", "PUT /v1/maintenance": "{}", "POST /v1/canary/abort": "{}",
		"POST /v1/revocations": `{"subject":"ann"}`, "POST /v1/cache/purge": `{"prefix":"/"}`, "POST /v1/clusters/reset-breaker": `{"cluster":"a"}`,
		"POST /v1/blocks": `{"clients":["192.0.2.1"]}`, "POST /v1/blocks/remove": `{"clients":["192.0.2.1"]}`,
		"POST /v1/tokens/prune": "{}", "POST /v1/problems/dismiss": `{"ids":["gateway"]}`,
		"POST /v1/tokens": "{}", "POST /v1/keyring/rotate": "{}", "GET /v1/status?node=node-1": "",
		"POST /v1/announce": `{"routeId":"a","instanceId":"b","path":"/a","address":"http://10.9.0.1"}`,
	} {
		method, path, _ := strings.Cut(call, " ")
		if status, err := edge.Call(method, path, body, nil); status != http.StatusForbidden || !strings.Contains(err.Error(), "read-only") {
			t.Errorf("%s: %v", call, err)
		}
	}
	edge.MustCall(http.MethodPut, "/v1/maintenance?local=1", `{"enabled":true}`, nil)
	edge.MustCall(http.MethodDelete, "/v1/maintenance?local=1", nil, nil)

	ann, bob := s.login(map[string]any{"sub": "ann"}), s.login(map[string]any{"sub": "bob"})
	s.want("before the logout", ann, "[200 200]")
	events := map[string]any{"http://schemas.openid.net/event/backchannel-logout": map[string]any{}}
	response, err := http.PostForm(at(edge, "/.login/main/backchannel-logout").String(), url.Values{"logout_token": {s.sign(map[string]any{"sub": "ann", "events": events})}})
	if err != nil || response.StatusCode != http.StatusOK {
		t.Fatalf("logout: %v, %v", response, err)
	}
	response.Body.Close()
	s.want("after the logout", ann, "[401 401]")
	// The voter verifies the token itself.
	forged := s.sign(map[string]any{"sub": "bob", "events": events})
	forged = forged[:len(forged)-8] + "AAAAAAAA"
	raw, err := net.Dial("tcp", voter.Addresses()["gossip"])
	if err != nil {
		t.Fatal(err)
	}
	if _, answer := callOn(t, raw, identityIn(t, edge), http.MethodPost, "/node/logout", `{"provider":"main","token":"`+forged+`"}`); !strings.Contains(answer, "is not valid") {
		t.Errorf("a forged logout token: %s", answer)
	}
	s.want("after a forged logout", bob, "[200 200]")
}

func isReadOnly(seenBy *agenttest.Simulated, node string) bool {
	member, _ := seenBy.Cluster.Link().Member(node)
	return member.ReadOnly
}

// A caller takes 404 for an older version, which lacks no purge and has no files. A node that is starting must not look like one.
func TestCallsOfAStartingNodeAreNotUnknown(t *testing.T) {
	simulate(t, 2, 0, func(t *testing.T, s *agenttest.Simulation) {
		ask := func() error {
			_, err := peer.Get[peer.None]("/node/later").Ask(t.Context(), s.Nodes[0].Cluster.Link(), s.Nodes[1].ID, peer.None{})
			return err
		}
		if err := ask(); !errors.Is(err, peer.ErrUnknownCall) {
			t.Errorf("after the start: got %v, want status 404", err)
		}
		s.Nodes[1].Cluster.Router().Complete.Store(false)
		if err := ask(); fmt.Sprint(err) != peer.ErrStarting.Error() {
			t.Errorf("during the start: got %v, want %v", err, peer.ErrStarting)
		}
	})
}
