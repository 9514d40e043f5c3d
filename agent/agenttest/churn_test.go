package agenttest_test

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"runtime"
	"testing"
	"time"

	"grapevine/agent/agenttest"
	"grapevine/gateway/certs/certstest"
	"grapevine/gateway/spec"
	"grapevine/internal/testing/memnet"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
)

// footprint is what the nodes of a simulation hold.
type footprint struct{ heapKB, goroutines, descriptors, series int }

func countSeries[Metric any](collect func(chan<- Metric)) int {
	series := make(chan Metric, 1<<16)
	collect(series)
	return len(series)
}

func footprintOf(s *agenttest.Simulation) (f footprint) {
	for _, n := range s.Nodes {
		if n.Up() {
			f.series += countSeries(n.Gateway.Collector().Collect)
		}
	}
	runtime.GC()
	runtime.GC()
	var memory runtime.MemStats
	runtime.ReadMemStats(&memory)
	open, _ := os.ReadDir("/dev/fd") // none if the system lacks it
	f.heapKB, f.goroutines, f.descriptors = int(memory.HeapAlloc>>10), runtime.NumGoroutine(), len(open)
	return f
}

// turnover creates and deletes everything that has a name, and uses it in between. No name is used twice.
type turnover struct {
	t         *testing.T
	s         *agenttest.Simulation
	backend   string
	authority *certstest.Authority
	rounds    int
}

// keys returns the operators' keys of a round.
func (c *turnover) keys(id string) map[string]string {
	pair, certificate := c.authority.Issue(c.t, id+".test"), "gateway/certs/"+id
	sealed, err := c.s.Nodes[0].Secrets.Seal(certificate, pair.KeyPEM())
	if err != nil {
		c.t.Fatal(err)
	}
	return map[string]string{
		certificate:                     string(spec.Encode(&spec.Certificate{Cert: string(pair.CertPEM()), Key: spec.Sealed(sealed)})),
		"gateway/policies/" + id:        `{"limit":2,"window":"1m"}`,
		"gateway/policies/" + id + "-s": `{"limit":100,"window":"1m","by":"tenant","scope":"cluster"}`,
		"gateway/consumers/" + id:       fmt.Sprintf(`{"routes":["*"],"keys":["%x"]}`, sha256.Sum256([]byte(id))),
		"gateway/tenants/" + id:         fmt.Sprintf(`{"hosts":["%s.test"],"limits":{"rate":"%[1]s-s","maxConcurrent":5}}`, id),
		"gateway/clusters/" + id:        fmt.Sprintf(`{"destinations":{"a":%q},"resilience":{"circuitBreaker":{}}}`, c.backend),
		"gateway/routes/" + id:          fmt.Sprintf(`{"path":"/%s","cluster":%[1]q,"credentials":{"apiKey":{}},"limits":{"rate":%[1]q}}`, id),
		"gateway/routes/" + id + "-own": fmt.Sprintf(`{"path":"/%s-own","backends":[%q],"limits":{"rate":"kept"}}`, id, c.backend),
	}
}

func (c *turnover) commit(ops []kv.Op) {
	if _, err := c.s.Nodes[0].Cluster.Propose(c.t.Context(), kv.Txn{Then: ops, By: "test", At: time.Now()}); err != nil {
		c.t.Fatal(err)
	}
}

func (c *turnover) round() {
	c.rounds++
	id := fmt.Sprint("n", c.rounds)
	var puts, deletes []kv.Op
	for key, value := range c.keys(id) {
		puts, deletes = append(puts, kv.Put(kv.Key(key), []byte(value))), append(deletes, kv.Delete(kv.Key(key)))
	}
	own, instance := ownKeys(c.t, c.s.Nodes[c.rounds%2]), kv.Key("gateway/instances/"+id+"-announced/1")
	if err := own.Put(instance, fmt.Appendf(nil, `{"path":"/%s-announced","address":%q}`, id, c.backend)); err != nil {
		c.t.Fatal(err)
	}
	c.commit(puts)
	time.Sleep(400 * time.Millisecond) // until all nodes serve it
	for _, n := range c.s.Nodes[:2] {
		for _, ask := range []struct {
			suffix string
			status int
		}{{"", 200}, {"", 200}, {"", 429}, {"-own", 200}, {"-announced", 200}} {
			request, response := httptest.NewRequest("GET", "http://"+id+".test/"+id+ask.suffix, nil), httptest.NewRecorder()
			request.Header.Set("X-API-Key", id)
			if n.Gateway.ServeHTTP(response, request); response.Code != ask.status {
				c.t.Fatalf("%s: got %d %s, want %d", request.URL, response.Code, response.Body, ask.status)
			}
		}
	}
	if err := own.Withdraw(instance); err != nil {
		c.t.Fatal(err)
	}
	c.commit(deletes)
}

// fillRequestIDs makes commits like those of a round, because each store remembers the last kv.KeptRequests.
func (c *turnover) fillRequestIDs(commits int) {
	for i := range commits {
		var ops []kv.Op
		for key := range 8 {
			ops = append(ops, kv.Put(kv.Key(fmt.Sprint("app/fills-request-id/", key)), fmt.Append(nil, i)))
		}
		c.commit(ops)
	}
}

// replaceEdge lets a new edge join, and the previous one leave.
func (c *turnover) replaceEdge() {
	old := c.s.Nodes[len(c.s.Nodes)-1]
	if err := old.Cluster.Leave(c.t.Context()); err != nil {
		c.t.Fatal(err)
	}
	old.Stop()
	old.Store, old.Gateway, old.Cluster, old.Keys = nil, nil, nil, nil
	c.s.Grow(1, "edge")
}

// run lets rounds pass, one every pause, and measures after a quiet time.
func (c *turnover) run(rounds int, pause, quiet time.Duration) footprint {
	for i := range rounds {
		began := time.Now()
		if c.round(); i%30 == 0 {
			c.replaceEdge()
		}
		time.Sleep(pause - time.Since(began))
	}
	time.Sleep(quiet) // routes without instances, and idle callers, expire
	return footprintOf(c.s)
}

// What is deleted leaves nothing behind. The long form has an hour of changes.
func TestChurnLeavesNothing(t *testing.T) {
	testutil.Extended(t)
	rounds, pause, fill := 60, time.Second, 0
	quiet := time.Hour + 2*time.Minute // for an hour, the nodes remember each service that is down
	if os.Getenv("GRAPEVINE_LONG") != "" {
		rounds, pause, fill = 900, 4*time.Second, kv.KeptRequests
	} else if testutil.Short() {
		rounds, quiet = 15, 2*time.Minute
	}
	backend := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer backend.Close()
	inFakeTime(t, func(t *testing.T) {
		s := agenttest.NewSimulation(t, memnet.New(1), "10.0.0")
		s.History, s.Quiet = 16<<10, true
		s.NoArchive = true // it keeps deleted values on purpose, and these rounds would not reach its limit
		s.Grow(2, "edge")
		s.Grow(1, "edge")
		s.Nodes[0].MustSet("gateway/config/tenancy", `{"resolvers":["host"]}`)
		s.Nodes[0].MustSet("gateway/policies/kept", `{"limit":100,"window":"1s","by":"route","scope":"cluster"}`)
		c := &turnover{t: t, s: s, backend: backend.URL, authority: certstest.NewAuthority(t, "ca")}
		c.fillRequestIDs(fill)
		before := c.run(rounds/3, pause, quiet)
		after := c.run(rounds, pause, quiet)
		t.Logf("before %+v, after %d rounds %+v", before, rounds, after)
		// The margins are for connections between the nodes, and for buffers that have a limit but are not full yet.
		if after.heapKB > before.heapKB+1500 || after.goroutines > before.goroutines+20 || after.descriptors > before.descriptors || after.series > before.series {
			t.Error("something was left")
		}
	})
}
