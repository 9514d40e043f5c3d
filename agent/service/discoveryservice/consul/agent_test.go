//go:build linux

package consul

import (
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"grapevine/agent/service/discoveryservice/reporttest"
	"grapevine/gateway/certs/certstest"
	"grapevine/internal/testing/consultest"
	"grapevine/internal/testing/porttest"
	"grapevine/internal/testing/testutil"
)

var shop = consultest.Service{Name: "shop", ID: "a", Port: 80}

const shopList = "[node-1/a 127.0.0.1:80 1 healthy]"

func TestInstancesInConsul(t *testing.T) {
	t.Parallel()
	server := consultest.Start(t, consultest.Options{})
	source := open(t, Options{Address: server.Address})
	all, tagged := reporttest.Start(t, source, Target{Service: "shop"}), reporttest.Start(t, source, Target{Service: "shop", Tag: "a&b", Datacenter: "dc1"})
	all.Await("[]")
	server.Register(shop)
	all.Await(shopList)
	b := consultest.Service{
		Name: "shop", ID: "b", Address: "2001:db8::1", Port: 81, Tags: []string{"x", "a&b"},
		Meta: map[string]string{"version": "1.2", "region": "eu"}, Weights: &consultest.Weights{Passing: 10, Warning: 2},
	}
	for _, c := range [][2]string{{"passing", "10 healthy"}, {"critical", "10 unhealthy"}, {"warning", "2 healthy"}} {
		b.Status = c[0]
		server.Register(b)
		tagged.Await("[node-1/b [2001:db8::1]:81 " + c[1] + " eu 1.2]")
	}
	server.Call("PUT", "/v1/agent/service/maintenance/b?enable=true", nil)
	all.Await("[node-1/a 127.0.0.1:80 1 healthy, node-1/b [2001:db8::1]:81 2 unhealthy eu 1.2]")
	server.Deregister("b")
	tagged.Await("[]")
	server.Call("PUT", "/v1/agent/maintenance?enable=true", nil)
	all.Await("[node-1/a 127.0.0.1:80 1 unhealthy]")
	reporttest.Start(t, source, Target{Service: "shop", Datacenter: "dc2"}).Await("No path to datacenter")
}

func TestInstanceWithoutPortFreezesNothing(t *testing.T) {
	t.Parallel()
	server := consultest.Start(t, consultest.Options{})
	server.Register(shop)
	w := reporttest.Start(t, open(t, Options{Address: server.Address}), Target{Service: "shop"})
	server.Register(consultest.Service{Name: "shop", ID: "worker"})
	w.Await(shopList + " skipped: instance node-1/worker: port 0")
	server.Register(consultest.Service{Name: "shop", ID: "b", Port: 81})
	server.Deregister("a")
	w.Await("[node-1/b 127.0.0.1:81 1 healthy] skipped")
}

func TestRestartOfConsul(t *testing.T) {
	t.Parallel()
	server := consultest.Start(t, consultest.Options{})
	server.Register(shop)
	patient := reporttest.Start(t, open(t, Options{Address: server.Address, Settle: time.Hour}), Target{Service: "shop"})
	hasty := reporttest.Start(t, open(t, Options{Address: server.Address, Settle: 100 * time.Millisecond}), Target{Service: "shop"})
	patient.Await(shopList)
	hasty.Await(shopList)
	server.Stop()
	patient.Await("connection refused")
	server.Restart()
	patient.Await("to be registered again")
	hasty.Await("[]")
	server.Register(shop)
	patient.Await(shopList)
	patient.NeverEmpty()
}

func TestPermissionsInConsul(t *testing.T) {
	t.Parallel()
	const service, nodes = `service "shop" { policy = "read" } `, `node_prefix "" { policy = "read" } `
	server := consultest.Start(t, consultest.Options{ACL: true})
	server.Register(shop)
	for _, c := range [][2]string{
		{"", "may not read"},
		{"an-unknown-token", `status 403 "ACL not found"`},
		{server.NewToken(service), "may not read"},
		{server.NewToken(nodes), "may not read"},
		{server.NewToken(service + `node_prefix "web" { policy = "read" }`), "may not read"},
	} {
		w := reporttest.Start(t, open(t, Options{Address: server.Address, Token: c[0]}), Target{Service: "shop"})
		w.Await(c[1])
		w.Stop()
		w.NeverEmpty()
	}

	file, enough := filepath.Join(t.TempDir(), "token"), server.NewToken(service+nodes)
	write(t, file, []byte(enough+"\n"))
	w := reporttest.Start(t, open(t, Options{Address: server.Address, TokenFile: file, Settle: time.Millisecond}), Target{Service: "shop"})
	w.Await(shopList)
	write(t, file, []byte(server.NewToken(service+nodes+`node "node-1" { policy = "deny" }`)))
	port := 1000
	testutil.Eventually(t, "the new token to be used", func() bool {
		port++
		server.Register(consultest.Service{Name: "shop", ID: "a", Port: port}) // ends a blocking query
		return strings.Contains(w.Next(), "may not read")
	})
	write(t, file, []byte(enough))
	w.Await(fmt.Sprintf(":%d 1 healthy]", port))
	w.NeverEmpty()
	server.Deregister("a")
	w.Await("[]")
}

func TestMoreServicesThanConsulAcceptsConnections(t *testing.T) {
	t.Parallel()
	server := consultest.Start(t, consultest.Options{Config: "limits { http_max_conns_per_client = 200 }"})
	server.Register(shop)
	source := open(t, Options{Address: server.Address})
	var all []*reporttest.Watch
	for range 250 {
		all = append(all, reporttest.Start(t, source, Target{Service: "shop"}))
	}
	for _, w := range all {
		w.Await(shopList)
	}
	server.Register(consultest.Service{Name: "shop", ID: "a", Port: 81}) // needs a connection, too
	for _, w := range all {
		w.Await(":81 1 healthy]")
	}
}

func TestConnectionsToConsul(t *testing.T) {
	t.Parallel()
	dir, authority := t.TempDir(), certstest.NewAuthority(t, "Consul")
	ca, cert, key := filepath.Join(dir, "ca"), filepath.Join(dir, "cert"), filepath.Join(dir, "key")
	pair := authority.IssueWith(t, bothUses, "server.dc1.consul")
	write(t, ca, authority.CertPEM())
	write(t, cert, pair.CertPEM())
	write(t, key, pair.KeyPEM())
	secure, socket := porttest.Reserve(t), "unix://"+filepath.Join(dir, "s")
	_, port, _ := net.SplitHostPort(secure)
	consultest.Start(t, consultest.Options{Config: fmt.Sprintf(`
		ports { https = %s }
		addresses { http = "127.0.0.1 %s" }
		ca_file = %q, cert_file = %q, key_file = %q, verify_incoming_https = true`, port, socket, ca, cert, key)}).Register(shop)
	trust, identity := " CONSUL_CACERT="+ca+" CONSUL_TLS_SERVER_NAME=server.dc1.consul", " CONSUL_CLIENT_CERT="+cert+" CONSUL_CLIENT_KEY="+key
	for variables, want := range map[string]string{
		socket:                                 shopList,
		"https://" + secure + trust + identity: shopList,
		secure + " CONSUL_HTTP_SSL=true" + trust + identity:     shopList,
		"https://" + secure + " CONSUL_CACERT=" + ca + identity: "failed to verify certificate",
	} {
		source, err := FromEnvironment(environment("CONSUL_HTTP_ADDR=" + variables))
		if err != nil {
			t.Fatal(err)
		}
		reporttest.Start(t, source, Target{Service: "shop"}).Await(want)
		source.Close()
	}
}

// write replaces a file in one step.
func write(t *testing.T, file string, data []byte) {
	t.Helper()
	if err := errors.Join(os.WriteFile(file+".new", data, 0o600), os.Rename(file+".new", file)); err != nil {
		t.Fatal(err)
	}
}

func bothUses(c *x509.Certificate) {
	c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth}
}
