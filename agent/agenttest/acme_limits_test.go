package agenttest_test

import (
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"grapevine/agent/acme"
	"grapevine/agent/agenttest"
	"grapevine/agent/api"
	"grapevine/internal/testing/letsencrypttest"
)

// limitedAuthority has the limits of Let's Encrypt. The validation of a host fails if its name begins with bad.
type limitedAuthority struct {
	*seedAuthority
	limits         letsencrypttest.Limits
	validated      sync.Map // by the name of an order
	orders, issued atomic.Int64
}

// ServeHTTP adds authorizations to the seedAuthority. The name of an order is its host, a slash and a random text.
func (a *limitedAuthority) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	base := "http://" + r.Host + "/acme/"
	step, order, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, "/acme/"), "/")
	host, _, _ := strings.Cut(order, "/")
	w.Header().Set("Replay-Nonce", rand.Text())
	w.Header().Set("Content-Type", "application/json")
	if !a.limits.AllowRequest(w, step == "nonce") {
		return
	}
	switch step {
	case "order":
		a.newOrder(w, r, base)
	case "challenge":
		a.validated.Store(order, true)
		if strings.HasPrefix(host, "bad") {
			a.limits.Failed(host)
		}
		fmt.Fprint(w, "{}")
	case "authz":
		fmt.Fprint(w, encode(a.authorization(base, order, host)))
	case "finalize":
		a.limits.Issued(host)
		a.issued.Add(1)
		a.serve(w, r)
	default:
		a.serve(w, r)
	}
}

func (a *limitedAuthority) newOrder(w http.ResponseWriter, r *http.Request, base string) {
	var signed struct{ Payload string }
	var payload struct{ Identifiers [1]struct{ Value string } }
	_ = json.NewDecoder(r.Body).Decode(&signed) // after these errors, the client rejects the order
	text, _ := base64.RawURLEncoding.DecodeString(signed.Payload)
	_ = json.Unmarshal(text, &payload)
	host := payload.Identifiers[0].Value
	a.orders.Add(1)
	if a.limits.AllowOrder(w, host) {
		order := host + "/" + rand.Text()
		fmt.Fprint(w, encode(object{"status": "pending", "authorizations": []string{base + "authz/" + order}, "finalize": base + "finalize/" + order}))
	}
}

func (a *limitedAuthority) authorization(base, order, host string) object {
	_, validated := a.validated.Load(order)
	status, problem := "pending", object(nil)
	switch {
	case validated && strings.HasPrefix(host, "bad"):
		status, problem = "invalid", object{"type": "urn:ietf:params:acme:error:connection"}
	case validated:
		status = "valid"
	}
	var challenges []object
	for _, kind := range []string{"http-01", "tls-alpn-01"} {
		challenges = append(challenges, object{"type": kind, "url": base + "challenge/" + order, "token": "token", "error": problem})
	}
	return object{"status": status, "identifier": object{"type": "dns", "value": host}, "challenges": challenges}
}

// BenchmarkHostsWithinLimits orders certificates for new tenants, a tenth of which fail their validations, from a
// stand-in with the limits of Let's Encrypt. An hour of the limits passes in two seconds. Meanwhile, an operator changes a
// route a hundred times and adds a host. In the end, all changes of the route are rolled back.
func BenchmarkHostsWithinLimits(b *testing.B) {
	hosts := 500
	if os.Getenv("GRAPEVINE_LONG") != "" {
		hosts = 5000
	}
	for range b.N {
		orderWithinLimits(b, hosts)
	}
}

func orderWithinLimits(b *testing.B, hosts int) {
	const speedup, changes = 1800, 100
	a := &limitedAuthority{seedAuthority: newSeedAuthority(b)}
	a.start, a.limits.Speedup = time.Now(), speedup
	server := httptest.NewServer(a)
	defer server.Close()
	config := agenttest.Config(b, 1)
	config.HTTPS, config.ACMESpeedup = "127.0.0.1:0", speedup
	n := agenttest.Run(b, config)
	defer n.Stop()
	configure := func(hosts ...string) {
		section := object{"hosts": hosts, "directory": server.URL + "/acme/directory", "checkHosts": false, "ordersPerHour": 80}
		n.Set("gateway/config/acme", encode(section), "all")
	}
	configure("tenants")
	puts := make([]object, hosts)
	for i := range puts {
		host := fmt.Sprintf("customer-%d.example", i)
		if i%10 == 0 {
			host = "bad-" + host
		}
		puts[i] = object{"put": object{"key": fmt.Sprint("gateway/tenants/t", i), "value": object{"hosts": []string{host}}}}
	}
	n.MustCall("POST", "/v1/txn?wait=all", object{"then": puts}, nil)

	good := hosts - hosts/10
	var revisions []string
	var latencies []time.Duration
	for i := range changes + 1 {
		n.Await("more certificates", func() bool { return a.issued.Load() >= int64(i*good/changes) })
		var written api.Written
		began := time.Now()
		n.MustCall("PUT", "/v1/kv/gateway/routes/page?wait=all", fmt.Sprintf(`{"path":"/page","respond":{"body":"%d"}}`, i), &written)
		latencies = append(latencies, time.Since(began))
		revisions = append(revisions, written.Rev)
		if i == changes/4 {
			began := time.Now()
			configure("tenants", "own.example.com")
			n.Await("the operator's host", func() bool { return servesHTTPS(n, "own.example.com") })
			b.ReportMetric(time.Since(began).Seconds(), "s/own-host")
		}
	}
	n.Await("all certificates", func() bool { return a.issued.Load() > int64(good) })
	n.Await("the state of each host", func() bool {
		var list api.ClientCertificateList
		n.MustCall("GET", "/v1/certs", nil, &list)
		states := map[string]int{}
		for _, s := range list.Hosts {
			states[s.State]++
		}
		return states[acme.HostServed] == good+1 && states[acme.HostFailed] == hosts-good
	})
	b.ReportMetric(float64(a.orders.Load()), "orders")
	slices.Sort(latencies)
	b.ReportMetric(latencies[changes/2].Seconds()*1000, "median-ms/set")
	b.ReportMetric(latencies[changes].Seconds()*1000, "max-ms/set")

	for i, rev := range slices.Backward(revisions[:changes]) {
		n.MustCall("POST", "/v1/rollback?wait=all&prefix=gateway/routes/page&to="+rev, object{}, nil)
		if _, body := n.Get("/page"); body != fmt.Sprint(i) {
			b.Fatalf("after the rollback to revision %s, the route responds with %q, want %d", rev, body, i)
		}
	}
	if exceeded := a.limits.Exceeded(); exceeded != nil {
		b.Errorf("%d requests have exceeded a limit, the first: %s", len(exceeded), exceeded[0])
	}
}
