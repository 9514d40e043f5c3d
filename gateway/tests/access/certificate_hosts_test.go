package access_test

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"grapevine/gateway"
	"grapevine/gateway/certs"
	"grapevine/gateway/certs/certstest"
	"grapevine/gateway/gatewaytest"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
)

func TestOriginsOfHostsForACME(t *testing.T) {
	a := gatewaytest.AnnounceTo(t, gatewaytest.Start(t, `
listeners:
  partners: {address: "https://127.0.0.1:0", hosts: {settings.test: {clientCertificates: off}}}
routes:
  public: {hosts: [listed.test, route.test], path: /a, respond: {}}
  partners: {hosts: [route.test, listener.test], path: /b, listeners: [partners], respond: {}}
tenants:
  first: {hosts: [listener.test, tenant.test]}
config:
  acme: {hosts: [listed.test, routes, tenants, announced], listeners: [partners], domains: [test]}
`))
	a.Announce("shop/a", "/shop", "http://127.0.0.1:5001", "hosts", `["tenant.test","announced.test"]`)
	a.Announce("shop/b", "/shop", "http://127.0.0.1:5002", "hosts", `["tenant.test","announced.test"]`)
	a.Announce("shop/outvoted", "/shop", "http://127.0.0.1:5003", "hosts", `["outvoted.test"]`)
	a.Put("gateway/routes/hidden", `{"path":"/c","respond":{}}`)
	a.Announce("hidden/a", "/hidden", "http://127.0.0.1:5004", "hosts", `["hidden.test"]`)
	a.Put("gateway/tenants/invalid", `{"hosts":["invalid.test"],"enabled":"?"}`)
	a.Put("gateway/listeners/staff", `{"address":"https://127.0.0.1:1"}`)
	a.Put("gateway/routes/staff", `{"hosts":["private.test"],"path":"/d","listeners":["staff"],"respond":{}}`)
	a.Announce("curious/a", "/curious", "http://127.0.0.1:5005", "hosts", `["private.test"]`)
	want := "map[announced.test:announced listed.test:listed listener.test:listener outvoted.test:announced route.test:route settings.test:listener tenant.test:tenant]"
	if got := fmt.Sprint(a.Gateway.Table().ACMEHosts()); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	want = "map[listener.test:[partners https] route.test:[partners] settings.test:[partners]]"
	if got := fmt.Sprint(a.Gateway.Table().ACMEListeners()); got != want {
		t.Errorf("got the listeners %s, want %s", got, want)
	}
}

func TestLintNamesHostsWithoutACertificate(t *testing.T) {
	f := gatewaytest.Start(t, `
routes:
  shop: {hosts: [bare.test, expired.test, ordered.test, shop.covered.test, "*.any.test"], path: /a, respond: {}}
  plain: {hosts: [plain.test], path: /b, listeners: [http], respond: {}}
tenants:
  first: {hosts: [tenant.test]}
  second: {hosts: [disabled.test], enabled: false}
config:
  acme: {hosts: [ordered.test], listeners: [typo]}
`)
	authority := certstest.NewAuthority(t, "own")
	f.Gateway.Certificates().Set(certs.Files, []*certs.Certificate{
		gatewaytest.ReadCertificate(t, "wildcard", authority.Issue(t, "*.covered.test")),
		gatewaytest.ReadCertificate(t, "expired", authority.IssueWith(t, func(c *x509.Certificate) { c.NotAfter = time.Now().Add(-time.Minute) }, "expired.test")),
	})
	findings := func() (hosts []string) {
		for _, fault := range f.Gateway.Table().Lint() {
			if advice, found := strings.CutPrefix(fault.Problem, "is served over HTTPS, but has no valid certificate: "); found {
				hosts = append(hosts, fault.Value+" "+strings.Fields(advice)[0])
			}
		}
		return slices.Sorted(slices.Values(hosts))
	}
	if got := findings(); got != nil {
		t.Errorf("without an HTTPS listener: got %q", got)
	}
	f.Gateway.SetHTTPSPort(443)
	testutil.Contains(t, strings.Join(f.Lint(), "\n"), "has no listener of that name")
	if got, want := findings(), []string{"bare.test store", "expired.test store", "ordered.test agent", "tenant.test store"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestNoticesOnSettingsForTLS(t *testing.T) {
	file := gatewaytest.Parse(t, `listeners: {internal: "http://127.0.0.1:0"}`)
	f := gatewaytest.StartWith(t, gatewaytest.NewStore(t), gateway.Options{Static: file, Secrets: gatewaytest.PlainSecrets{}})
	first := gatewaytest.ReadCertificate(t, "m", certstest.NewAuthority(t, "own").Issue(t, "m.test"))
	first.Default = true
	f.Gateway.Certificates().Set(certs.Keys, []*certs.Certificate{first})
	pair := certstest.NewAuthority(t, "other").Issue(t, "other.test")
	second := fmt.Appendf(nil, `{"cert":%q,"key":%q,"default":true}`, pair.CertPEM(), pair.KeyPEM())
	for name, want := range map[string]int{"a": 0, "m": 0, "z": 1} {
		if got := f.LintWrite(kv.Put(kv.Key("gateway/certs/"+name), second)); len(got) != want {
			t.Errorf("%s as a second default: got %v, want %d notices", name, got, want)
		}
	}
	f.Put("gateway/certs/ca", fmt.Sprintf(`{"cert":%q}`, certstest.NewAuthority(t, "clients").CertPEM()))
	required := kv.Put("gateway/config/https", []byte(`{"clientCertificates":{"ca":"certs:ca"}}`))
	testutil.Contains(t, fmt.Sprint(f.LintWrite(required)), "the listener internal has no TLS")
}

func TestHostsForACMEFromFiles(t *testing.T) {
	f := gatewaytest.Start(t, `
routes:
  file: {hosts: [route.test, both.test], path: /a, respond: {}}
tenants:
  file: {hosts: [tenant.test]}
config:
  acme: {hosts: [listed.test, routes, tenants]}
`)
	f.Put("gateway/routes/stored", `{"hosts":["both.test"],"path":"/b","respond":{}}`)
	f.Put("gateway/tenants/stored", `{"hosts":["stored.test"]}`)
	check := func(want string) {
		t.Helper()
		table := f.Gateway.Table()
		if got := fmt.Sprint(table.ACMEHostsFromFiles(table.ACMEHosts())); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
	check("map[both.test:@route listed.test:listed.test route.test:route.test stored.test:@tenant tenant.test:tenant.test]")
	f.Put("gateway/config/acme", `{"hosts":["listed.test","routes","tenants"]}`)
	check("map[route.test:route.test tenant.test:tenant.test]")
}

func TestLintSuggestsSkipCovered(t *testing.T) {
	f := gatewaytest.Start(t, `routes: {r: {hosts: [a.bought.test, a.listed.test, own.test], path: /, respond: {}}}`)
	authority := certstest.NewAuthority(t, "own")
	own := gatewaytest.ReadCertificate(t, "own.test", authority.Issue(t, "own.test"))
	own.Source = "acme"
	f.Gateway.Certificates().Set(certs.ACME, []*certs.Certificate{own})
	f.Gateway.Certificates().Set(certs.Files, []*certs.Certificate{gatewaytest.ReadCertificate(t, "bought", authority.Issue(t, "*.bought.test"))})
	for section, want := range map[string]string{
		`{"hosts":["routes"]}`: "(1, such as a.bought.test): set skipCovered",
		`{"hosts":["routes","*.listed.test"],"challenge":"dns"}`: "(2, such as a.bought.test): set skipCovered",
		`{"hosts":["routes"],"skipCovered":true}`:                "",
		`{"hosts":["routes"],"skipCovered":false}`:               "",
		`{"hosts":["a.bought.test"]}`:                            "",
	} {
		f.Put("gateway/config/acme", section)
		got := strings.Join(f.Lint(), "\n")
		if !strings.Contains(got, want) || strings.Contains(got, "skipCovered") != (want != "") {
			t.Errorf("%s: got %q, want %q", section, got, want)
		}
	}
}

// The handshake for a challenge has none of the listener's settings, such as its minimum version.
func TestConnectionForAChallengeServesNoRequest(t *testing.T) {
	f := gatewaytest.Start(t, `routes: {r: {path: /, respond: {}}}`)
	answer := certstest.NewAuthority(t, "challenge").Issue(t, "shop.test").TLS()
	f.Gateway.Certificates().SetChallenges(func(string) *tls.Certificate { return &answer })
	conn, err := tls.Dial("tcp", f.ListenTLS(), &tls.Config{ServerName: "shop.test", NextProtos: []string{"acme-tls/1"}, InsecureSkipVerify: true})
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	io.WriteString(conn, "GET / HTTP/1.1\r\nHost: shop.test\r\nConnection: close\r\n\r\n")
	if response, _ := io.ReadAll(conn); len(response) > 0 {
		t.Errorf("got the response %q", response)
	}
}

func TestCopyOfAnnouncedRouteKeepsItsHostForACME(t *testing.T) {
	a := gatewaytest.AnnounceTo(t, gatewaytest.Start(t, `config: {acme: {hosts: [announced], domains: [test]}}`))
	a.Announce("shop/a", "/shop", "http://127.0.0.1:5001", "hosts", `["kept.test","dropped.test"]`)
	a.Put("gateway/routes/shop", `{"hosts":["kept.test"],"path":"/shop","cluster":"shop"}`)
	if got := fmt.Sprint(a.Gateway.Table().ACMEHosts()); got != "map[kept.test:announced]" {
		t.Errorf("got %s, want only kept.test", got)
	}
}
