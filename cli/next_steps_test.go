package cli

import (
	"log/slog"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"grapevine/agent/api"
	"grapevine/agent/operation"
	"grapevine/agent/stats"
	"grapevine/gateway"
	"grapevine/internal/base/finding"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
	"grapevine/kv/consensus"
)

// stagedFaults has a way to cause each kind of problem, and a pattern for the output of its next step.
var stagedFaults = []struct {
	code, shows string
	stage       func(*stage)
}{
	{"outage", "no_route", func(s *stage) { s.change("hosts=other.test") }},
	{"outage", "method_not_allowed", func(s *stage) { s.change("methods=PUT") }},
	{"outage", " 404 ", func(s *stage) { s.change("backends=" + s.backend(404)) }},
	{"outage", "refused", func(s *stage) { s.change("forwardAuth.url=" + refusingBackend + "/") }},
	{"route_narrowed", "POST", func(s *stage) { s.change("methods=GET") }},
	{"route_failing", "refused", func(s *stage) { s.route("backends=" + refusingBackend) }},
	{"route_degraded", "500", func(s *stage) { s.route("backends=" + s.backend(200, 200, 200, 500)) }},
	{"route_refusing", "403", func(s *stage) { s.route("ipAllowList=192.0.2.1,backends=" + s.backend(200)) }},
	{"route_slow", `/shop`, func(s *stage) { s.route("timeout=20s,backends=" + s.backend(slowly)) }},
	{"overloaded", `globalConcurrencyLimit +1 `, func(s *stage) {
		s.route("backends=" + s.backend(slowly))
		s.must("config set gateway/config/edge globalConcurrencyLimit=1")
	}},
	{"breaker_open", "open", func(s *stage) {
		s.route("backends=" + s.backend(503))
		s.must("config set gateway/clusters/shop resilience.circuitBreaker=on")
	}},
	{"cluster_failing", "5xx", func(s *stage) {
		s.route("backends=" + s.backend(200))
		s.must("config set gateway/clusters/old destinations.a=" + s.backend(200))
		s.must("config set gateway/clusters/new destinations.a=" + s.backend(500))
		s.split(97, 3)
		for range 4 {
			s.visit("GET")
		}
	}},
	{"destination_failing", "last \\d+ responses had a 5xx", func(s *stage) {
		s.route("backends=" + s.backend(500))
		s.askAnotherNode()
	}},
	{"destination_flapping", "unhealthy", func(s *stage) {
		s.start()
		s.must("config set gateway/clusters/shop destinations.a=" + s.backend(200, 200, 503, 503))
		s.must(`config set --merge gateway/clusters/shop {"health":{"active":{"path":"/","interval":"1s","unhealthyAfter":1,"healthyAfter":1}}}`)
	}},
	{"service_down", "down", func(s *stage) {
		s.start()
		s.announce()()
	}},
	{"service_hidden", "hidden", func(s *stage) {
		s.route("respond.body=ok")
		s.t.Cleanup(s.announce())
	}},
	{"maintenance_forgotten", "revision", func(s *stage) {
		s.start()
		s.must("config set gateway/config/events forgottenAfter=1s")
		s.must("config set gateway/maintenance enabled=true")
	}},
	{"files_missing", "static.directory", func(s *stage) {
		s.start()
		s.must("config set gateway/routes/shop path=/{**file},static.directory=" + filepath.Join(s.agent.Config.StaticRoots[0], "gone"))
		s.visit("GET")
	}},
	{"not_ready", "no: .*shop", func(s *stage) {
		s.start()
		s.must("config set gateway/config/ready require=shop")
	}},
	{"local_maintenance", "repairs", func(s *stage) {
		s.start()
		s.must("maintenance on --local --reason repairs --yes")
		s.askAnotherNode()
	}},
	{"certificate_not_obtained", "shop.example.com", func(s *stage) {
		s.start()
		s.must("config set gateway/config/acme hosts=shop.example.com,directory=" + s.backend(404))
	}},
	{"certificate_expired", "shop.example.com.*expired", func(s *stage) { s.certificate(s.expiringIn(-time.Hour)) }},
	{"certificate_expiring", `shop.example.com.*in \d+m`, func(s *stage) { s.certificate(s.expiringIn(time.Hour)) }},
	{"certificate_file", "shop.pem", func(s *stage) {
		file := s.certificate(s.expiringIn(1000 * time.Hour))
		s.write(file, []byte("damaged"))
	}},
	{"node_down", "dead", func(s *stage) {
		s.agent = s.pair()
		s.address = s.agent.Addresses()["admin"]
		s.cutTCP()
		s.cutUDP()
	}},
	{"node_cut_off", "dead", (*stage).loseVoter},
	{"node_drained", "drained for", func(s *stage) {
		s.start()
		s.agent.MustCall("POST", "/v1/drain", api.DrainRequest{Force: true}, nil)
	}},
	{"drained_host_needed", "draining", func(s *stage) {
		s.start()
		s.agent.MustCall("POST", "/v1/drain", api.DrainRequest{Accept: []string{"last_ready_node", "quorum_lost"}}, nil)
		s.t.Cleanup(s.announce())
	}},
	{"no_quorum", "dead|suspect", (*stage).loseVoter},
	{"no_leader", "no .*(tcp|tls)", (*stage).loseConnections},
	{"node_silent", "no .*(tcp|tls)", (*stage).loseConnections},
	{"queue_without_owner", "no .*(tcp|tls)", (*stage).loseQueueOwner},
}

func TestNextStepsShowTheFault(t *testing.T) {
	testutil.Slow(t)
	var all sync.WaitGroup // they mostly wait, so t.Parallel would run too few at a time
	for _, fault := range stagedFaults {
		all.Go(func() {
			t.Run(fault.code, func(t *testing.T) {
				s := &stage{node: node{t: t}}
				fault.stage(s)
				s.awaitDiagnosis(fault.code) // first, because the next step may end the fault
				s.followNextStep(fault.code, fault.shows)
			})
		})
	}
	all.Wait()
}

// Most alarms need a broken machine, so this node only claims to have them.
func TestNextStepsShowEachAlarm(t *testing.T) {
	t.Parallel()
	store, err := kv.Open(kv.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	log := consensus.NewSingle(store, func(_, _ kv.View) error { return nil })
	const invalidKey = "gateway/routes/invalid"
	if _, err := log.Propose(t.Context(), kv.Txn{Then: []kv.Op{kv.Put(invalidKey, []byte(`{"path": 1}`))}}); err != nil {
		t.Fatal(err)
	}
	g := gateway.New(gateway.Options{Source: store, Keeper: store})
	defer g.Close()
	if err := g.Load(); err != nil {
		t.Fatal(err)
	}
	for _, kind := range finding.AlarmKinds {
		code := kind.Code
		if isStaged(code) {
			continue
		}
		text := "the text of " + code
		self := api.Node{ID: "id", Name: "test", Findings: []finding.Finding{{Code: code, Severity: finding.Warning, Text: text}}}
		switch code {
		case "listener_closed":
			self.ClosedListeners = map[string]string{"private": text}
		case "files_rejected":
			self.Reload = &api.Reload{Error: text}
		case "key_quarantined":
			text = invalidKey
		}
		s := &stage{node: node{t: t}}
		s.address = s.serve(api.New(api.Options{
			Store: store, Log: log, Gateway: g, Logger: slog.New(slog.DiscardHandler),
			Node:  func() api.Node { return self },
			Stats: stats.New(stats.Options{ID: "id", State: func() stats.NodeReport { return stats.NodeReport{Findings: self.Findings} }}),
		}).Handler(operation.Socket).ServeHTTP)
		if kind == finding.TokenExpiring { // its command lists the stored tokens
			text = "deploy .*announce"
			s.must("token create deploy --role announce --ttl 1h")
		}
		s.followNextStep(code, text)
		s.awaitDiagnosis(code)
	}
}

func TestEachKindOfProblemIsStaged(t *testing.T) {
	for _, kind := range finding.ProblemKinds {
		if !isStaged(kind.Code) {
			t.Errorf("stagedFaults lacks %s", kind.Code)
		}
	}
}

func isStaged(code string) bool {
	for _, fault := range stagedFaults {
		if fault.code == code {
			return true
		}
	}
	return false
}
