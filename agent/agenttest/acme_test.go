package agenttest_test

import (
	"crypto/tls"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"strings"
	"testing"

	"grapevine/agent/acme/acmetest"
	"grapevine/agent/agenttest"
	"grapevine/agent/api"
	"grapevine/internal/testing/testutil"
)

// portOf returns the port of one of a node's listeners.
func portOf(t testing.TB, n *agenttest.Node, listener string) int {
	t.Helper()
	_, digits, err := net.SplitHostPort(n.Addresses()[listener])
	if err != nil {
		t.Fatal(err)
	}
	port, err := strconv.Atoi(digits)
	if err != nil {
		t.Fatal(err)
	}
	return port
}

// certificateFor returns the fingerprint of a node's certificate for a host, or "" if it has none.
func certificateFor(n *agenttest.Node, host string) string {
	var list api.ClientCertificateList
	if status, err := n.Call(http.MethodGet, "/v1/certs", nil, &list); status != http.StatusOK || err != nil {
		return ""
	}
	for _, c := range list.Certificates {
		if c.Layer == "acme" && c.Hosts[0] == host {
			return c.Fingerprint
		}
	}
	return ""
}

// The leader obtains certificates, another node answers the ACME server's challenges, and all nodes serve the
// certificates. If the leader dies, the next leader obtains the missing certificates.
func TestACMEInACluster(t *testing.T) {
	testutil.Extended(t)
	nodes := startHTTPS(t, 3)
	leader := nodes[0].Leader()
	var asked, first *agenttest.Node
	for _, n := range nodes {
		if n.Config.Node == leader {
			first = n
		} else {
			asked = n
		}
	}
	if asked == nil || first == nil {
		t.Fatalf("no leader among the nodes: %q", leader)
	}
	server := acmetest.Start(t, acmetest.Options{HTTPPort: portOf(t, asked, "http"), TLSPort: portOf(t, asked, "https")})
	quoted, _ := json.Marshal(string(server.CA))
	asked.Set("gateway/secrets/pebble", `{"value":`+string(quoted)+`}`, "all")
	asked.Set("gateway/config/https", `{"redirect":{"enabled":true}}`, "all")
	configure := func(hosts ...string) {
		list, _ := json.Marshal(hosts)
		asked.Set("gateway/config/acme", fmt.Sprintf(`{"hosts":%s,"directory":%q,"ca":"secret:pebble"}`, list, server.Directory), "all")
	}
	configure("shop.example.com")
	for _, n := range nodes {
		n.Await("the certificate", func() bool { return certificateFor(n, "shop.example.com") != "" })
		conn, err := tls.Dial("tcp", n.Addresses()["https"], &tls.Config{ServerName: "shop.example.com", InsecureSkipVerify: true})
		if err != nil {
			t.Fatal(err)
		}
		if got := conn.ConnectionState().PeerCertificates[0].DNSNames; len(got) != 1 || got[0] != "shop.example.com" {
			t.Errorf("%s serves a certificate for %q", n.Config.Node, got)
		}
		conn.Close()
	}
	first.Stop()
	asked.Set("gateway/routes/pay", `{"hosts":["pay.example.com","*.example.org"],"path":"/","respond":{"body":"paid"}}`, "all")
	configure("routes")
	for _, n := range nodes {
		if n != first {
			n.Await("the second certificate", func() bool { return certificateFor(n, "pay.example.com") != "" })
		}
	}
	for _, n := range nodes {
		if n == first {
			continue
		}
		var all json.RawMessage
		n.MustCall(http.MethodGet, "/v1/kv?prefix=", nil, &all)
		if text := string(all); !strings.Contains(text, "cluster/acme/") || strings.Contains(text, "PRIVATE KEY") || strings.Contains(text, "sealed/") {
			t.Errorf("%s shows a private key", n.Config.Node)
		}
	}
}

func TestACMEThroughANamedListener(t *testing.T) {
	testutil.Extended(t)
	config := agenttest.Config(t, 1)
	config.ListenerRanges = []string{"127.0.0.1:0"}
	n := agenttest.Run(t, config)
	n.Set("gateway/listeners/public", `{"address":"https://127.0.0.1:0"}`, "all")
	n.Await("the listener", func() bool { return n.Addresses()["public"] != "" })
	port := portOf(t, n, "public")
	server := acmetest.Start(t, acmetest.Options{HTTPPort: port, TLSPort: port}) // so http-01 fails
	quoted, _ := json.Marshal(string(server.CA))
	n.Set("gateway/secrets/pebble", `{"value":`+string(quoted)+`}`, "all")
	n.Set("gateway/config/acme", fmt.Sprintf(`{"hosts":["shop.example.com"],"directory":%q,"ca":"secret:pebble"}`, server.Directory), "all")
	n.Await("the certificate", func() bool { return certificateFor(n, "shop.example.com") != "" })
}

// startHTTPS starts a cluster of n nodes with HTTPS listeners.
func startHTTPS(t testing.TB, n int) []*agenttest.Node {
	t.Helper()
	var nodes []*agenttest.Node
	for i := range n {
		config := agenttest.Config(t, i+1)
		config.HTTPS = "127.0.0.1:0"
		if i > 0 {
			config.Join = []string{nodes[0].Token("voter")}
		}
		nodes = append(nodes, agenttest.Run(t, config))
	}
	for _, node := range nodes {
		node.Await("all voters", func() bool { return node.Alive() == n && node.Voters() == n })
	}
	return nodes
}
