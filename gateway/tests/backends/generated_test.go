package backends_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"grapevine/gateway/gatewaytest"
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
)

// These fields are those that Ingresses need.

func TestStickyAndOptionalShares(t *testing.T) {
	f := gatewaytest.Start(t, "")
	cluster := func(name string) string {
		return `{"affinity":{"cookie":"gv"},"destinations":{"d":"` + gatewaytest.Serve(t, func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, name) }) + `"}}`
	}
	f.Put("gateway/clusters/old", cluster("old"))
	f.Put("gateway/clusters/new", cluster("new"))
	f.Put("gateway/routes/r", `{"path":"/r","split":[{"cluster":"new","weight":1,"optional":true,"sticky":true,"headers":[{"name":"X-New","value":"1"}]},`+
		`{"cluster":"old","weight":1,"sticky":true}]}`)
	seen := map[string]bool{}
	for range 4 {
		first := f.Get("/r")
		seen[first.Body] = true
		for range 4 {
			if again := f.Get("/r", "X-New: 1", "Cookie: gv="+first.Cookie("gv").Value); again.Body != first.Body {
				t.Errorf("got %s, and then %s", first.Body, again.Body)
			}
		}
	}
	if len(seen) != 2 {
		t.Errorf("got only %v", seen)
	}
	for _, destinations := range []string{
		`{}`,
		`{"d":{"address":"http://127.0.0.1:1","weight":0}}`,
		`{"d":{"address":"http://127.0.0.1:1","status":"draining"}}`,
	} {
		f.Put("gateway/clusters/new", cluster("new"))
		f.Put("gateway/clusters/new", `{"affinity":{"cookie":"gv"},"destinations":`+destinations+`}`)
		for range 4 {
			if got := f.Get("/r", "X-New: 1"); got.Body != "old" {
				t.Errorf("got %d %s with the destinations %s", got.StatusCode, got.Body, destinations)
			}
		}
	}
}

func TestAttributesOfTheAffinityCookie(t *testing.T) {
	f := gatewaytest.Start(t, "")
	f.Put("gateway/clusters/c", `{"affinity":{"cookie":"gv","path":"/r","domain":"a.test","sameSite":"NoneIfSupported","secure":true},"destinations":{"d":"`+gatewaytest.Backend(t, "d")+`"}}`)
	f.Put("gateway/routes/r", gatewaytest.OnCluster("/r", "c"))
	for browser, want := range map[string]string{"Chrome/120.0": "; SameSite=None", "Chrome/60.0": ""} {
		if got := f.Get("/r", "User-Agent: "+browser).Header.Get("Set-Cookie"); !strings.HasSuffix(got, "; Path=/r; Domain=a.test; HttpOnly"+want+"; Secure") {
			t.Errorf("%s: got %s", browser, got)
		}
	}
}

func TestRefuseLocal(t *testing.T) {
	f, to := gatewaytest.Start(t, ""), gatewaytest.Backend(t, "d")
	f.Put("gateway/routes/bystander", gatewaytest.Route("/bystander", to))
	f.WantStatus("/bystander", http.StatusOK) // its connection must not be shared
	for _, host := range []string{"127.0.0.1", "localhost", "[::ffff:127.0.0.1]"} {
		f.Put("gateway/clusters/c", `{"refuseLocal":true,"destinations":{"d":"`+strings.Replace(to, "127.0.0.1", host, 1)+`"}}`)
		f.Put("gateway/routes/r", gatewaytest.OnCluster("/r", "c"))
		if got := f.Get("/r"); got.StatusCode < 500 {
			t.Errorf("%s: got %d", host, got.StatusCode)
		}
	}
}

func TestUnverifiedTLSIsOnlyForGeneratedKeys(t *testing.T) {
	f, backend := gatewaytest.Start(t, ""), httptest.NewTLSServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer backend.Close()
	fields := `"tls":{"serverName":"wrong.test","unverified":true},"destinations":{"d":"` + backend.URL + `"}}`
	testutil.ErrorContains(t, f.Check(kv.Put("gateway/clusters/c", []byte("{"+fields))), "only for generated keys")
	generated := `{"managedBy":"Ingress a/b",` + fields
	_, err := spec.ParseFiles(spec.Input{Name: "f.json", Data: []byte(`{"clusters":{"c":` + generated + `}}`)})
	testutil.ErrorContains(t, err, "only for generated keys")
	f.Put("gateway/clusters/c", generated)
	f.Put("gateway/routes/r", gatewaytest.OnCluster("/r", "c"))
	f.WantStatus("/r", http.StatusOK)
}

func TestConnectTimeoutOfACluster(t *testing.T) {
	s := &plan.Settings{}
	if got := s.Bounds(&spec.Route{}, &spec.Cluster{Resilience: &spec.Resilience{ConnectTimeout: spec.Duration(7 * time.Second)}}); got.Connect != 7*time.Second {
		t.Errorf("got %+v", got)
	}
}
