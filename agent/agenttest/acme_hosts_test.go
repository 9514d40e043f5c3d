package agenttest_test

import (
	"bufio"
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"grapevine/agent/acme"
	"grapevine/agent/acme/acmetest"
	"grapevine/agent/agenttest"
	"grapevine/agent/api"
	"grapevine/agent/events"
	"grapevine/internal/testing/testutil"
)

// useAuthority starts Pebble, for which all names lead to a node except those that begin with missing. It adds the
// settings for that to section, and writes it.
func useAuthority(t testing.TB, n *agenttest.Node, section object) {
	t.Helper()
	httpPort, tlsPort := portOf(t, n, "http"), portOf(t, n, "https")
	server := acmetest.Start(t, acmetest.Options{
		HTTPPort: httpPort, TLSPort: tlsPort, Missing: func(name string) bool { return strings.HasPrefix(name, "missing") },
	})
	n.Set("gateway/secrets/pebble", encode(object{"value": string(server.CA)}), "all")
	section["directory"], section["ca"] = server.Directory, "secret:pebble"
	section["checkHosts"] = object{"resolver": server.Resolver, "httpPort": httpPort, "tlsPort": tlsPort, "allowLocal": true}
	n.Set("gateway/config/acme", encode(section), "all")
}

// announceHostTo announces a service for a host until the test ends.
func announceHostTo(t *testing.T, n *agenttest.Node, id, host, backend string) {
	t.Helper()
	body := encode(object{"routeId": id, "hosts": []string{host}, "path": "/{**rest}", "address": backend})
	response, err := agenttest.Client.Post("http://"+n.Addresses()["admin"]+"/v1/announce", "application/json", strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { response.Body.Close() })
	if _, err := bufio.NewReader(response.Body).ReadString('\n'); err != nil || response.StatusCode != http.StatusOK {
		t.Fatalf("%s: status %d, %v", body, response.StatusCode, err)
	}
}

// servesHTTPS reports whether a node responds to a request for a host with 200, and with a certificate for it.
func servesHTTPS(n *agenttest.Node, host string) bool {
	transport := &http.Transport{TLSClientConfig: &tls.Config{ServerName: host, InsecureSkipVerify: true}, DisableKeepAlives: true}
	request, _ := http.NewRequest("GET", "https://"+n.Addresses()["https"]+"/page", nil)
	request.Host = host
	response, err := transport.RoundTrip(request)
	if err != nil {
		return false
	}
	defer response.Body.Close()
	return response.StatusCode == http.StatusOK && response.TLS.PeerCertificates[0].VerifyHostname(host) == nil
}

func awaitHost(n *agenttest.Node, host, state, reason string) {
	n.Await(fmt.Sprintf("%s is %s with the reason %q", host, state, reason), func() bool {
		var s acme.HostStatus
		_, err := n.Call("GET", "/v1/certs/hosts/"+host, nil, &s)
		return err == nil && s.State == state && s.Reason == reason
	})
}

// All nodes serve announced hosts and those of tenants, and know their states. The next leader keeps the budget.
func TestCertificatesForAnnouncementsAndTenants(t *testing.T) {
	testutil.Extended(t)
	nodes := startHTTPS(t, 3)
	leader := nodes[0].Leader()
	others := slices.DeleteFunc(slices.Clone(nodes), func(n *agenttest.Node) bool { return n.Config.Node == leader })
	asked := others[0]
	useAuthority(t, asked, object{"hosts": []string{"announced", "tenants"}, "domains": []string{"example.com"}, "weeklyBudget": 2})
	asked.Set("gateway/config/https", `{"redirect":{"enabled":true}}`, "all")
	asked.Set("gateway/routes/page", `{"hosts":["*.example"],"path":"/page","respond":{}}`, "all")
	add := func(id string, nodes []*agenttest.Node) {
		backend := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
		t.Cleanup(backend.Close)
		announceHostTo(t, asked, id, id+".example.com", backend.URL)
		asked.Set("gateway/tenants/"+id, encode(object{"hosts": []string{id + ".example", "missing-" + id + ".example"}}), "none")
		for _, n := range nodes {
			for _, host := range []string{id + ".example.com", id + ".example"} {
				n.Await(host+" is served over HTTPS", func() bool { return servesHTTPS(n, host) })
				awaitHost(n, host, acme.HostServed, "")
			}
			awaitHost(n, "missing-"+id+".example", acme.HostWaiting, "the name has no address")
		}
	}
	add("first", nodes)
	nodes[slices.IndexFunc(nodes, func(n *agenttest.Node) bool { return n.Config.Node == leader })].Stop()
	add("second", others)
	asked.Set("gateway/tenants/third", `{"hosts":["third.example.com"]}`, "none")
	awaitHost(others[1], "third.example.com", acme.HostFailed, "the weekly budget for example.com is used up")
}

func TestEventsOfHosts(t *testing.T) {
	testutil.Extended(t)
	n := startHTTPS(t, 1)[0]
	useAuthority(t, n, object{"hosts": []string{"tenants"}, "weeklyBudget": 1})
	n.Set("gateway/tenants/a", `{"hosts":["a.example.com","b.example.com","missing.example.com"]}`, "all")
	n.Await("an event for each state", func() bool {
		var list struct{ Events []events.Event }
		n.MustCall("GET", "/v1/events", nil, &list)
		var got []string
		for _, e := range list.Events {
			if e.Subject.Certificate != "" { // either host may get the budget
				got = append(got, string(e.Kind)+": "+strings.NewReplacer(" a.", " x.", " b.", " x.").Replace(e.Text))
			}
		}
		return slices.Equal(slices.Sorted(slices.Values(got)), []string{
			"certificate.failed: certificate x.example.com can't be obtained or renewed: the weekly budget for example.com is used up",
			"certificate.ordered: certificate x.example.com is ordered",
			"certificate.served: certificate x.example.com is served",
			"certificate.waiting: certificate missing.example.com waits for DNS: the name has no address",
		})
	})
}

func TestCustomerWhoHasLeftCausesNoAlert(t *testing.T) {
	testutil.Extended(t)
	n := startHTTPS(t, 1)[0]
	useAuthority(t, n, object{"hosts": []string{"tenants"}})
	hasMetric := func() bool {
		response, err := http.Get("http://" + n.Addresses()["admin"] + "/metrics")
		if err != nil {
			t.Fatal(err)
		}
		defer response.Body.Close()
		body, _ := io.ReadAll(response.Body)
		return strings.Contains(string(body), `grapevine_certificate_expiry_timestamp_seconds{name="a.example"`)
	}
	n.Set("gateway/tenants/a", `{"hosts":["a.example"]}`, "all")
	n.Await("the metric", hasMetric)
	n.MustCall("DELETE", "/v1/kv/gateway/tenants/a?wait=all", nil, nil)
	n.Await("the end of the metric", func() bool { return !hasMetric() })
	if certificateFor(n, "a.example") == "" {
		t.Error("the certificate is gone")
	}
}

// Before feature level 3, the word tenants was a host like any other.
func TestCertificateForTheHostTenantsIsKept(t *testing.T) {
	testutil.Extended(t)
	n := startHTTPS(t, 1)[0]
	n.Set("gateway/routes/r", `{"hosts":["tenants"],"path":"/","respond":{}}`, "all")
	useAuthority(t, n, object{"hosts": []string{"routes", "tenants", "announced"}})
	awaitHost(n, "tenants", acme.HostServed, "")
	n.MustCall("DELETE", "/v1/kv/gateway/routes/r?wait=all", nil, nil)
	var list api.ClientCertificateList
	n.MustCall("GET", "/v1/certs", nil, &list)
	if len(list.Hosts) != 1 || list.Hosts[0].Host != "tenants" || list.Hosts[0].Origin != "listed" {
		t.Errorf("the hosts are %+v, want only the listed host tenants", list.Hosts)
	}
}

// BenchmarkCertificates measures how long a node and Pebble take to serve the hosts of new tenants, a tenth of which
// never resolve. The memory includes Pebble's. Meanwhile, a client requests another host over HTTPS.
func BenchmarkCertificates(b *testing.B) {
	sizes := []int{20, 100}
	if os.Getenv("GRAPEVINE_LONG") != "" {
		sizes = []int{1000, 5000}
	}
	for _, hosts := range sizes {
		b.Run(fmt.Sprint(hosts), func(b *testing.B) {
			for range b.N {
				issueCertificates(b, hosts)
			}
		})
	}
}

func issueCertificates(b *testing.B, hosts int) {
	b.StopTimer()
	n := startHTTPS(b, 1)[0]
	defer n.Stop()
	n.Set("gateway/routes/page", `{"path":"/page","respond":{}}`, "all")
	useAuthority(b, n, object{"hosts": []string{"own.example.com", "tenants"}, "ordersPerHour": 360000})
	n.Await("the operator's host", func() bool { return servesHTTPS(n, "own.example.com") })
	before := liveHeap()
	var client sync.WaitGroup
	var done atomic.Bool
	var requests, failures int
	client.Go(func() {
		for ; !done.Load(); time.Sleep(20 * time.Millisecond) {
			requests++
			if !servesHTTPS(n, "own.example.com") {
				failures++
			}
		}
	})
	defer done.Store(true)
	names, puts := make([]string, hosts), make([]object, hosts)
	for i := range hosts {
		names[i] = fmt.Sprintf("customer-%d.example", i)
		if i%10 == 0 {
			names[i] = "missing-" + names[i]
		}
		puts[i] = object{"put": object{"key": fmt.Sprint("gateway/tenants/t", i), "value": object{"hosts": names[i : i+1]}}}
	}
	b.StartTimer()
	began := time.Now()
	n.MustCall("POST", "/v1/txn?wait=all", object{"then": puts}, nil)
	for i, host := range names {
		want := acme.HostServed
		if i%10 == 0 {
			want = acme.HostWaiting
		}
		for s := (acme.HostStatus{}); s.State != want; {
			n.MustCall("GET", "/v1/certs/hosts/"+host, nil, &s)
			if s.State == acme.HostFailed {
				b.Fatalf("%s: %s", host, s.Reason)
			}
			if s.State != want {
				time.Sleep(100 * time.Millisecond)
			}
		}
	}
	b.StopTimer()
	b.ReportMetric(float64(time.Since(began).Milliseconds())/float64(hosts), "ms/host")
	done.Store(true)
	client.Wait()
	b.ReportMetric((liveHeap()-before)/1024/float64(hosts), "KiB/host")
	b.ReportMetric(float64(requests), "requests")
	if failures > 0 {
		b.Errorf("%d of %d requests to another host have failed", failures, requests)
	}
}

// liveHeap returns the bytes of the heap and the stacks that are in use.
func liveHeap() float64 {
	runtime.GC()
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return float64(stats.HeapAlloc + stats.StackInuse)
}
