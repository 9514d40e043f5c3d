package agenttest_test

import (
	"bufio"
	"crypto/tls"
	"maps"
	"net/http"
	"slices"
	"strings"

	"grapevine/agent/agenttest"
	"grapevine/agent/api"
	"grapevine/internal/testing/porttest"
)

// causeCertificates lets all parties name hosts, with a random section for ACME. Exactly those that the operator has
// allowed must be among the hosts that the leader orders.
func (s *scenario) causeCertificates() {
	host := func(name string) string { return s.name + "-" + name + ".test" }
	section, words, want := object{}, []string{host("listed")}, map[string]bool{host("listed"): true}
	with := func(word string) bool {
		on := s.IntN(4) > 0
		if on {
			words = append(words, word)
		}
		return on
	}
	routes, tenants, announced, listeners := with("routes"), with("tenants"), with("announced"), s.IntN(2) == 0
	domains := announced && s.IntN(4) > 0
	if domains {
		section["domains"] = []string{"domain.test"}
	}
	if listeners {
		section["listeners"] = []string{"partners", "internal"} // internal has no TLS
	}
	closed := porttest.Reserve(s.t)
	maps.Copy(section, object{"hosts": words, "directory": "https://" + closed + "/dir", "checkHosts": object{"resolver": closed}})
	s.set("gateway/config/announce", object{"linger": "1ms", "grants": []object{
		{"token": hashOf("a"), "routes": []string{s.name + "-granted*"}, "hosts": []string{"*.grant.test"}},
		{"token": hashOf("b")},
	}})
	s.set("gateway/config/acme", section)

	route := func(name string, listeners ...string) {
		s.set("gateway/routes/"+s.name+name, object{"hosts": []string{host(name), "*." + host(name)}, "path": "/", "listeners": listeners, "respond": object{}})
	}
	route("route", "https")
	route("partners", "partners")
	route("internal", "internal")
	route("private", "private")
	want[host("route")], want[host("partners")] = routes, listeners
	s.set("gateway/tenants/"+s.name, object{"hosts": []string{host("tenant"), "*." + host("tenant")}})
	s.set("gateway/tenants/"+s.name+"-off", object{"hosts": []string{host("disabled")}, "enabled": false})
	want[host("tenant")] = tenants

	trusted, readOnly := pick(s, s.nodes[:2]...), s.nodes[2]
	s.announceOn(trusted, "granted", host("a.grant"))
	s.announceOn(trusted, "granted-wildcard", "*."+host("b.grant"))
	s.announceOn(trusted, "other-route", host("c.grant"))
	s.announceOn(trusted, "mixed", host("a.domain"), host("notdomain"), "domain.test", host("d.grant"))
	s.announceOn(readOnly, "granted-edge", host("e.grant"))
	s.announceOn(readOnly, "edge", host("b.domain"))
	want[host("a.grant")], want[host("a.domain")] = announced, domains

	s.try(trusted, "PUT", "gateway/tenants/team", object{"hosts": []string{host("team")}}, s.teamToken)
	s.try(trusted, "PATCH", "gateway/config/acme", object{"hosts": []string{host("team")}}, s.teamToken)
	s.kubernetes.put("ingresses", "intruder", ingress(host("c.domain"), "Prefix", "/"))
	s.awaitIntruder(true)
	s.undo = append(s.undo, func() { s.kubernetes.put("ingresses", "intruder", nil); s.awaitIntruder(false) })
	if conn, err := tls.Dial("tcp", s.nodes[0].Addresses()["https"], &tls.Config{ServerName: host("d.domain"), InsecureSkipVerify: true}); err == nil {
		conn.Close()
	}

	maps.DeleteFunc(want, func(_ string, wanted bool) bool { return !wanted })
	for _, n := range s.nodes {
		var list api.ClientCertificateList
		n.MustCall("GET", "/v1/certs", nil, &list)
		var got []string
		for _, h := range list.Hosts {
			got = append(got, h.Host)
		}
		if want := slices.Sorted(maps.Keys(want)); !slices.Equal(got, want) {
			s.t.Errorf("seed %d: %s would order %q, want %q\n%s", s.seed, n.Config.Node, got, want, strings.Join(s.history, "\n"))
		}
	}
}

func (s *scenario) awaitIntruder(present bool) {
	for _, n := range s.nodes {
		awaitIngress(n, "intruder", present)
	}
}

// announceOn announces hosts as a client on a node's own machine, which needs no grant.
func (s *scenario) announceOn(n *agenttest.Node, name string, hosts ...string) {
	id := s.name + "-" + name
	body := encode(object{"routeId": id, "instanceId": "one", "hosts": hosts, "path": "/{**rest}", "address": "http://" + porttest.Reserve(s.t)})
	s.note("announce to %s: %s", n.Config.Node, body)
	response := s.callAPI(n, "POST", "/v1/announce", body, "")
	if _, err := bufio.NewReader(response.Body).ReadString('\n'); err != nil || response.StatusCode != http.StatusOK {
		s.t.Fatalf("seed %d: %s: status %d, %v", s.seed, body, response.StatusCode, err)
	}
	s.undo = append(s.undo, func() { response.Body.Close(); s.awaitRoute(id, false) })
	s.awaitRoute(id, true)
}
