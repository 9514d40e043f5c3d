package cli

import (
	"encoding/json"
	"maps"
	"strings"
	"testing"

	"grapevine/agent/api"
	"grapevine/agent/membership"
	"grapevine/agent/operation"
	"grapevine/agent/problemlist"
	"grapevine/cli/internal/command"
	"grapevine/gateway"
	"grapevine/gateway/spec"
	"grapevine/gateway/upstream"
	"grapevine/internal/base/finding"
	"grapevine/internal/testing/testutil"
)

func TestDoctor(t *testing.T) {
	var alarms finding.Alarms
	alarms.Add(finding.CertificateExpiring, "certificate shop (gateway/certs/shop) expires on 2026-01-01").Remedy = "run agent certs set shop --cert FILE"
	alarms.Add(finding.CertificateNotObtained, `gateway/config/acme: macKey "secret:gone": the key does not exist`)
	alarms.Add(finding.ProviderFailing, "provider main: its keys can't be fetched since 2026-01-01T00:00:00Z: the response has status 500")
	alarms.Add(finding.DiskFull, "this node's disk is full: 1 MB")
	answers := map[string]any{
		"GET /v1/status": api.Status{
			Node: api.Node{
				Findings: alarms,
				PID:      7, Listeners: map[string]string{"http": "0.0.0.0:8080", "admin": "10.0.0.1:8500", "metrics": "127.0.0.1:9"},
			},
			Ready: true, Cluster: &membership.ClusterStatus{Voters: 3, Reachable: 2, Tolerance: "2 of 3 voters can be reached: losing one of them stops writes"},
			Table: api.TableStatus{Rev: "1.2", Faults: []spec.Fault{{Key: "gateway/clusters/a", Field: "tls.ca", Value: "certs:root", Problem: "there is no key gateway/certs/root"}, {Key: "gateway/routes/x", Problem: "is bad"}}},
		},
		"GET /v1/members": membership.MemberList{Members: []membership.Member{{Node: "edge-1", Role: "voter", Status: "alive"}, {Node: "edge-2", Role: "voter", Status: "dead"}}},
		"GET /v1/stats": problemlist.Stats{Attention: []problemlist.Attention{
			{Code: "breaker_open", Title: "The circuit breaker of open is open", Cluster: "open", Command: "agent clusters show open"},
			{Code: "node_down", Title: "Node down: edge-2", Command: "agent members"},
			{Code: "destination_failing", Title: "Destination http://a of half is ejected", Command: "agent clusters show half"},
		}},
		"GET /v1/kv":               api.Listing{Keys: []string{"gateway/routes/x", "gateway/config/auth"}},
		"POST /v1/providers/check": api.ProviderChecks{},
		"GET /v1/routes/lint":      api.Lint{Notices: []spec.Fault{{Key: "gateway/routes/hidden", Problem: "is shadowed"}, {Key: "gateway/config/auth", Field: "clockSkew", Problem: "is long"}}},
		"GET /v1/clusters": api.ClusterList{Clusters: []upstream.LiveCluster{
			{ID: "down", Destinations: []upstream.ForwardDestination{{Address: "http://a", Health: "unhealthy", Use: "last", Why: "refused"}}},
			{ID: "half", Destinations: []upstream.ForwardDestination{{Address: "http://a", Health: "ejected", Use: "last"}, {Health: "unknown", Use: "yes"}}},
			{ID: "open", Breaker: &upstream.ForwardBreaker{State: "open"}},
		}},
		"GET /v1/exposure": gateway.Exposure{
			Open: []string{"a", "b", "c", "d", "e", "f"}, Unlimited: []string{"a"}, Unbound: []string{"partner"},
			Notices: []spec.Fault{
				{File: "gateway.yaml", Line: 3, Column: 1, Key: "gateway/config/headers", Field: "trustAllProxies", Problem: "every client can claim any address"},
				{Key: "gateway/config/auth", Field: "providers.main.audience", Problem: "is missing: tokens for others are accepted"},
				{Key: "gateway/config/auth", Field: "clockSkew", Problem: "is long"},
			},
		},
	}
	r, _ := newPrepared(t, answers).call("doctor")
	if r.exit != command.ExitFailure {
		t.Errorf("exit %d", r.exit)
	}
	for what, fix := range map[string]string{
		"problem  certificate shop (gateway/certs/shop) expires on 2026-01-01":                         "run agent certs set shop --cert FILE",
		`problem  gateway/config/acme: macKey "secret:gone"`:                                           "agent config set gateway/secrets/gone @FILE",
		"problem  provider main: its keys can't be fetched since":                                      "correct authority and ca in gateway/config/auth",
		"problem  this node's disk is full: 1 MB":                                                      "free some space, or delete keys",
		`problem  gateway/clusters/a: tls.ca "certs:root"`:                                             "agent certs set root --cert FILE",
		"problem  gateway/routes/x: is bad":                                                            "agent config set gateway/routes/x @FILE",
		"problem  cluster down has no working destination: http://a: refused":                          "agent clusters show down",
		"problem  The circuit breaker of open is open":                                                 "agent clusters show open",
		"advice   Destination http://a of half is ejected":                                             "agent clusters show half",
		"advice   keys that are valid but probably don't do what was intended: gateway/routes/hidden ": "agent routes lint",
		"problem  Node down: edge-2":                                                                   "agent force-leave NODE",
		"advice   2 of 3 voters can be reached: losing one of them stops":                              "start the agents of the other voters",
		"advice   routes that anyone can use: a, b, c, d, e and 1 more":                                "set requireAuth, credentials, forwardAuth or ipAllowList",
		"advice   routes without limits: a ":                                                           "limits.maxConcurrent",
		"advice   consumers that may use all routes: partner":                                          "set routes in gateway/consumers/NAME",
		"advice   gateway.yaml:3:1: gateway/config/headers: trustAllProxies":                           "list the addresses of your proxies in trustedProxies, and remove trustAllProxies in gateway.yaml, run agent config validate, and kill -HUP 7",
		"advice   gateway/config/auth: providers.main.audience: is missing":                            "correct or set providers.main.audience: agent config get gateway/config/auth > FILE, edit FILE, and agent config set gateway/config/auth @FILE",
		"advice   gateway/config/auth: clockSkew":                                                      "correct or set clockSkew: agent config get gateway/config/auth > FILE",
		"advice   clients on other hosts can only connect without TLS":                                 "--https :8443",
		"advice   other hosts can connect to the API at 10.0.0.1:8500":                                 "--admin 127.0.0.1:8500",
	} {
		found := false
		for line := range strings.Lines(r.stdout) {
			found = found || strings.HasPrefix(line, what) && strings.Contains(line, fix)
		}
		if !found {
			t.Errorf("no %q with %q in\n%s", what, fix, r.stdout)
		}
	}
	if strings.Contains(r.stdout, "metrics") || !strings.Contains(r.stderr, "9 problems found") {
		t.Errorf("%s\n%s", r.stdout, r.stderr)
	}
}

func TestDoctorPrintsTheListOfProblems(t *testing.T) {
	t.Parallel()
	entry := func(k finding.Kind, cause string) problemlist.Attention {
		return problemlist.Attention{Code: k.Code, Title: "Title", Cause: cause, Command: "agent x"}
	}
	breakerOf := func(cluster string) problemlist.Attention {
		p := entry(finding.BreakerOpen, "why")
		p.Cluster, p.PartOf = cluster, "1"
		return p
	}
	const recovery = "start or reconnect the missing voters, or run agent raft recover if they are lost for good"
	for name, row := range map[string]struct {
		listed           problemlist.Attention
		own              bool // this node has the alarm
		level, what, fix string
	}{
		"failing route":          {entry(finding.RouteFailing, "why"), false, "advice", "Title: why", "run agent x"},
		"outage":                 {entry(finding.Outage, "why"), false, "advice", "Title: why", "run agent x"},
		"unknown kind":           {entry(finding.Kind{Code: "new"}, "why"), false, "advice", "Title: why", "run agent x"},
		"another node's alarm":   {entry(finding.DiskFull, "why; free it"), false, "advice", "Title: why; free it", "run agent x"},
		"another node not ready": {entry(finding.NodeNotReady, "why"), false, "advice", "Title: why", "run agent x"},
		"own alarm":              {entry(finding.DiskFull, "why; free it"), true, "problem", "why", "free it"},
		"own maintenance":        {entry(finding.LocalMaintenance, "why; free it"), true, "advice", "why", "free it"},
		"own closed listener":    {entry(finding.ListenerClosed, "why; free it"), true, "advice", "why", "free it"},
		"own breaker":            {breakerOf("here"), false, "problem", "Title: why", "run agent x; the breaker closes when the backend works again"},
		"another node's breaker": {breakerOf("there"), false, "advice", "Title: why", "run agent x; the breaker closes when the backend works again"},
		"dead node":              {entry(finding.NodeDown, "why"), false, "problem", "Title: why", "run agent x; start its agent, or run agent force-leave NODE"},
		"drained node":           {entry(finding.NodeDrained, "why"), false, "advice", "Title: why", "run agent x; when the work on its host is done, run agent undrain --node NODE"},
		"cut off":                {entry(finding.NodeCutOff, "why"), false, "problem", "Title: why", "run agent x"},
		"no quorum":              {entry(finding.NoQuorum, "why; "+recovery), false, "problem", "Title: why", "run agent x; " + recovery},
		"no quorum when cut off": {entry(finding.NoQuorum, "why"), false, "problem", "Title: why", "run agent x"},
	} {
		self := problemlist.NodeStats{Member: membership.Member{Self: true}}
		if row.own {
			self.Findings = []finding.Finding{{Code: row.listed.Code, Text: "why", Remedy: "free it"}}
		}
		r, _ := newPrepared(t, map[string]any{
			"GET /v1/status": api.Status{Node: api.Node{Findings: self.Findings}, Ready: true, Table: api.TableStatus{Rev: "1.2"}},
			"GET /v1/stats":  problemlist.Stats{Nodes: []problemlist.NodeStats{self}, Attention: []problemlist.Attention{row.listed}},
			"GET /v1/clusters": api.ClusterList{Clusters: []upstream.LiveCluster{
				{ID: "here", Breaker: &upstream.ForwardBreaker{State: "open"}}, {ID: "there", Breaker: &upstream.ForwardBreaker{State: "closed"}},
			}},
		}).call("doctor -o json")
		var got []map[string]string
		want := map[string]string{"code": row.listed.Code, "level": row.level, "what": row.what, "fix": row.fix}
		if err := json.Unmarshal([]byte(r.stdout), &got); err != nil || len(got) != 1 || !maps.Equal(got[0], want) {
			t.Errorf("%s: got %s, want %v", name, r.stdout, want)
		}
		if failed := r.exit == command.ExitFailure; failed != (row.level == "problem") {
			t.Errorf("%s: exit %d", name, r.exit)
		}
	}
}

// The list has only ten alarms of each node.
func TestDoctorFailsOnAnAlarmThatTheListLacks(t *testing.T) {
	var alarms finding.Alarms
	alarms.Add(finding.DiskFull, "the disk is full")
	r, _ := newPrepared(t, map[string]any{"GET /v1/status": api.Status{Node: api.Node{Findings: alarms}, Ready: true}}).call("doctor")
	if r.exit != command.ExitFailure {
		t.Errorf("%+v", r)
	}
}

func TestDoctorExaminesWhatATeamMaySee(t *testing.T) {
	denied := &operation.Problem{Status: 403, Code: "denied"}
	r, _ := newPrepared(t, map[string]any{
		"GET /v1/status": api.Status{Team: true, Ready: true, Table: api.TableStatus{Rev: "1.2", Faults: []spec.Fault{{Key: "gateway/routes/x", Problem: "is bad"}}}},
		"GET /v1/stats":  problemlist.Stats{Attention: []problemlist.Attention{{Code: "route_failing", Title: "Route shop is failing"}}},
		"GET /v1/kv":     denied, "GET /v1/exposure": denied, "GET /v1/limits": denied, "POST /v1/providers/check": denied,
	}).call("doctor")
	testutil.Contains(t, r.stdout, "Route shop is failing", "agent config set gateway/routes/x @FILE", "a token without --prefix")
}

func TestDoctorTriesProviders(t *testing.T) {
	var alarms finding.Alarms
	alarms.Add(finding.ProviderFailing, "provider main: its keys can't be fetched").Subject = "main"
	for _, row := range []struct {
		answer any
		want   []string
	}{
		{api.ProviderChecks{Checks: []gateway.ProviderCheck{
			{Provider: "main", Part: "metadata", Result: "failed", Problem: "is down", Fix: "start it"},
			{Provider: "other", Part: "keys", Result: "ok"},
			{Provider: "other", Part: "login", Result: "unclear", Problem: "is odd", Fix: "log in"},
		}}, []string{"problem provider main: metadata: is down start it", "advice provider other: login: is odd log in"}},
		{&operation.Problem{Status: 500, Detail: "it broke"}, []string{"problem provider main: its keys", "advice the providers of tokens were not tried: it broke"}},
		{&operation.Problem{Status: 403, Code: "denied"}, []string{"problem provider main: its keys", "advice the providers of tokens were not tried: this token"}},
	} {
		r, _ := newPrepared(t, map[string]any{
			"GET /v1/status":  api.Status{Node: api.Node{Findings: alarms}, Ready: true, Table: api.TableStatus{Rev: "1.2"}},
			"GET /v1/members": membership.MemberList{}, "GET /v1/kv": api.Listing{Keys: []string{"gateway/config/auth"}}, "GET /v1/exposure": gateway.Exposure{},
			"POST /v1/providers/check": row.answer,
		}).call("doctor")
		text := strings.Join(strings.Fields(r.stdout), " ")
		if !strings.Contains(text, row.want[0]) || !strings.Contains(text, row.want[1]) || strings.Count(r.stdout, "\n") != 3 {
			t.Errorf("want %q in\n%s%s", row.want, r.stdout, r.stderr)
		}
	}
}

func TestDoctorEstimatesConnections(t *testing.T) {
	limit := func(field, value string) gateway.EffectiveLimit {
		return gateway.EffectiveLimit{Key: "gateway/config/edge", Field: field, Value: value}
	}
	r, _ := newPrepared(t, map[string]any{
		"GET /v1/status": api.Status{Node: api.Node{MemoryBytes: 512 << 20}, Ready: true, Table: api.TableStatus{Rev: "1.2"}},
		"GET /v1/limits": api.LimitList{Limits: []gateway.EffectiveLimit{limit("maxLongLived", "20000"), limit("globalConcurrencyLimit", "200")}},
	}).call("doctor")
	const estimate = "the node's 512 MiB of memory hold about 3200 WebSockets"
	if !strings.Contains(r.stderr, estimate) || !strings.Contains(r.stdout, "maxLongLived is 20000, but "+estimate) || strings.Contains(r.stdout, "globalConcurrencyLimit") {
		t.Errorf("%+v", r)
	}
}
