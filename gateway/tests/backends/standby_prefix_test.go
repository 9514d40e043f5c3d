package backends_test

import (
	"fmt"
	"net/http"
	"net/netip"
	"strings"
	"testing"

	"grapevine/gateway"
	"grapevine/gateway/gatewaytest"
	"grapevine/gateway/plan"
	"grapevine/internal/testing/testutil"
)

// announceVersion announces an instance for /shop/api that answers with its version and the target that it receives.
func announceVersion(t *testing.T, a *gatewaytest.Announcer, version, prefix string, pairs ...string) {
	t.Helper()
	address := gatewaytest.Serve(t, func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, version, " ", r.RequestURI) })
	if prefix != "" {
		pairs = append(pairs, "pathRemovePrefix", `"`+prefix+`"`)
	}
	a.Announce("shop/"+version, "/shop/api/{**rest}", address, append(pairs, "version", `"`+version+`"`)...)
}

func TestStandbyServesWithItsOwnPrefix(t *testing.T) {
	targets := map[string]string{"": "/shop/api/x?a=/b", "/shop": "/api/x?a=/b", "/shop/api": "/x?a=/b"}
	for field, value := range map[string]string{"weight": "0", "status": `"unhealthy"`} {
		f := gatewaytest.Start(t, "")
		a := gatewaytest.AnnounceTo(t, f)
		for _, prefixes := range [][2]string{{"/shop", ""}, {"", "/shop"}, {"/shop/api", "/shop"}} {
			standby, elected := prefixes[0], prefixes[1]
			announceVersion(t, a, "v1", standby)
			announceVersion(t, a, "v2", elected, field, value)
			wantBodies(t, f, "v1 "+targets[standby], targets[""])
			if got := f.Explain(targets[""]); got.Code != "" || got.Forward.Target != targets[standby] {
				t.Errorf("%s %q: the explanation has the code %q and %+v", field, prefixes, got.Code, got.Forward)
			}
			if got, _ := f.Gateway.Table().Service("shop"); got.State != plan.ServiceServing {
				t.Errorf("%s %q: the service is %+v", field, prefixes, got)
			}
			if got := f.Gateway.Instances(); got[0].Use != "yes" || got[1].Use != "no" {
				t.Errorf("%s %q: the instances are %+v", field, prefixes, got)
			}

			announceVersion(t, a, "v2", elected)
			wantBodies(t, f, "v2 "+targets[elected], targets[""])
			if got := f.Gateway.Instances()[0]; got.Use != "no" {
				t.Errorf("%s %q: the idle standby is %+v", field, prefixes, got)
			}
		}
	}
}

func TestNoInstanceGetsThePathOfAnotherPrefix(t *testing.T) {
	f := gatewaytest.Start(t, "")
	a := gatewaytest.AnnounceTo(t, f)
	a.AnnounceShop("refusing", testutil.RefusingURL())
	announceVersion(t, a, "v1", "/shop/api")
	announceVersion(t, a, "v2", "", "status", `"unhealthy"`)
	testutil.Eventually(t, "the working standby serves", func() bool {
		got := f.Get("/shop/api/x")
		if got.StatusCode == http.StatusOK && got.Body != "v1 /x" {
			t.Fatalf("got %q", got.Body)
		}
		return got.StatusCode == http.StatusOK
	})
}

func TestStandbyWithItsOwnPrefixHasTheAccessRulesOfBoth(t *testing.T) {
	received := map[string]string{"": "/shop/api", "/shop": "/api"}
	for _, rule := range []string{"claims", "endpoints", "requirement"} {
		for _, prefixes := range []map[string]string{{"v1": "/shop"}, {"v2": "/shop"}} {
			for _, strict := range []string{"v1", "v2"} {
				t.Run(fmt.Sprint(rule, prefixes, strict), func(t *testing.T) {
					f, issuer := gatewaytest.StartIssuer(t, "")
					f.Put("gateway/config/auth", gatewaytest.Provider(""))
					a := gatewaytest.AnnounceTo(t, f)
					base := received[prefixes[strict]]
					fields := map[string][]string{"v2": {"weight", "0"}}
					refusal := http.StatusUnauthorized
					switch rule {
					case "claims":
						fields[strict] = append(fields[strict], "claims", `[{"type":"role","value":"admin"}]`)
					case "endpoints":
						list := fmt.Sprintf(`[{"path":"%s/{name}"},{"path":"%[1]s/admin","requireAuth":true}]`, base)
						fields[strict] = append(fields[strict], "endpointsDigest", a.Listed(list))
						if strict == "v1" {
							refusal = http.StatusServiceUnavailable
						}
					case "requirement":
						f.Put("gateway/requirements/office", `{"clusters":["shop"],"paths":["`+base+`/admin"],"ipAllowList":["10.0.0.0/8"]}`)
						refusal = http.StatusForbidden
					}
					announceVersion(t, a, "v1", prefixes["v1"], fields["v1"]...)
					announceVersion(t, a, "v2", prefixes["v2"], fields["v2"]...)
					for _, target := range []string{"/shop/api/admin", "/%73hop//api/admin?a=b"} {
						f.WantStatus(target, refusal)
						got, err := f.Gateway.Table().Explain(gateway.Question{URL: target, Client: netip.MustParseAddr("127.0.0.1")})
						if err != nil || got.Status != refusal {
							t.Errorf("%s: the explanation has the status %d and the error %v, want %d", target, got.Status, err, refusal)
						}
					}
					admin := gatewaytest.Bearer(issuer, map[string]any{"role": "admin"})
					wantBodies(t, f, "v1 "+received[prefixes["v1"]]+"/x", "/shop/api/x", admin)
				})
			}
		}
	}
}

func TestStandbyWithItsOwnPrefixGetsOnlyItsRequests(t *testing.T) {
	f := gatewaytest.Start(t, "")
	a := gatewaytest.AnnounceTo(t, f)
	announceVersion(t, a, "v2", "", "weight", "0")
	announceVersion(t, a, "v1", "/shop", "hosts", `["other.test"]`)
	f.WantStatus("/shop/api/x", 503)
	a.Announce("shop/v1", "/shop/{part}/{**rest}", namedBackend(t, "v1"), "pathRemovePrefix", `"/shop/{part}"`)
	f.WantStatus("/shop/api/x", 503)

	announceVersion(t, a, "v1", "/shop")
	f.Put("gateway/routes/shop", `{"path":"/shop/api/{**r}","cluster":"shop"}`)
	f.WantStatus("/shop/api/x", 503)
	f.Put("gateway/routes/shop", `{"path":"/shop/api/{**r}","cluster":"shop","pathRemovePrefix":"/shop"}`)
	wantBodies(t, f, "v1 /api/x", "/shop/api/x")
	announceVersion(t, a, "v1", "/shop", "requireAuth", "true")
	f.WantStatus("/shop/api/x", 503)
}

func TestHeldRequestGetsThePrefixOfItsInstance(t *testing.T) {
	for want, change := range map[string]func(*gatewaytest.Announcer){
		"v2 /shop/api/x?a": func(a *gatewaytest.Announcer) { announceVersion(t, a, "v2", "") },
		"v1 /api/x?a":      func(a *gatewaytest.Announcer) { a.Do(a.Own.Withdraw(gatewaytest.InstanceKey("shop/v2"))) },
	} {
		f := gatewaytest.Start(t, "")
		a := gatewaytest.AnnounceTo(t, f)
		announceVersion(t, a, "v1", "/shop")
		announceVersion(t, a, "v2", "", "weight", "0")
		f.Maintain("shop", `{"enabled":true,"hold":"1m"}`)
		end := f.Begin("/shop/api/x?a")
		awaitWaiting(f, 1)
		change(a)
		f.Delete("gateway/maintenance/shop")
		if got := end().Body; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestHeldRequestFollowsAnElection(t *testing.T) {
	const office = `{"clusters":["shop"],"paths":["/shop/api/admin"],"ipAllowList":["10.0.0.0/8"]}`
	idle := []string{"weight", "0"}
	for name, test := range map[string]struct {
		prefix, rest, want        string // want is empty for 503
		fields                    []string
		elected, replaces, merged bool
	}{
		"weight 0":     {fields: idle, rest: "/x", want: "v1 /x"},
		"unhealthy":    {fields: []string{"status", `"unhealthy"`}, rest: "/x", want: "v1 /x"},
		"other host":   {prefix: "/shop/api", fields: []string{"weight", "0", "hosts", `["b.test"]`}, rest: "/x", want: "v1 /x"},
		"merged route": {merged: true, fields: idle, rest: "/x", want: "v1 /x"},
		"rollback":     {elected: true, fields: idle, rest: "/x?a", want: "v1 /x?a"},
		"beside":       {prefix: "/shop", rest: "/x", want: "v2 /api/x"},
		"replaced":     {replaces: true, rest: "/x?a", want: "v2 /shop/api/x?a"},
		"no slash":     {rest: "?a=/", want: "v2 /shop/api?a=/"},
		"slash":        {rest: "/", want: "v2 /shop/api/"},
		"requirement":  {replaces: true, rest: "/admin"},
		"token":        {replaces: true, fields: []string{"requireAuth", "true"}, rest: "/x"},
	} {
		t.Run(name, func(t *testing.T) {
			f := gatewaytest.Start(t, "")
			a := gatewaytest.AnnounceTo(t, f)
			announceVersion(t, a, "v1", "/shop/api")
			f.Put("gateway/requirements/office", office)
			if test.elected {
				announceVersion(t, a, "v2", test.prefix)
			}
			if test.merged {
				f.Put("gateway/routes/shop", `{"path":"/shop/api/{**r}","cluster":"shop","pathRemovePrefix":"/shop/api"}`)
			}
			f.Maintain("shop", `{"enabled":true,"hold":"1m"}`)
			end := f.Begin("/shop/api" + test.rest)
			awaitWaiting(f, 1)
			if rate := f.Gateway.MaintenanceRate("shop"); rate < 1.0/60 || rate > 1 {
				t.Errorf("one held request has the rate %v", rate)
			}
			if test.replaces {
				a.Do(a.Own.Withdraw(gatewaytest.InstanceKey("shop/v1")))
			}
			announceVersion(t, a, "v2", test.prefix, test.fields...)
			f.Delete("gateway/maintenance/shop")
			got := end()
			if test.want == "" {
				got.WantProblem(t, 503, "maintenance")
			} else if got.Body != test.want {
				t.Errorf("got %q, want %q", got.Body, test.want)
			}
		})
	}
}

func TestNoticeNamesTheKeysThatDependOnThePrefix(t *testing.T) {
	f := gatewaytest.Start(t, "")
	a := gatewaytest.AnnounceTo(t, f)
	announceVersion(t, a, "v1", "/shop")
	for id, paths := range map[string]string{"admin": `"paths":["/admin"],`, "hooks": `"exceptPaths":["/hooks"],`, "all": ""} {
		f.Put("gateway/requirements/"+id, `{"clusters":["shop"],`+paths+`"ipAllowList":["10.0.0.0/8"]}`)
	}
	f.Put("gateway/routes/own", `{"path":"/own","cluster":"shop"}`)
	const keys = "gateway/requirements/admin gateway/requirements/hooks gateway/routes/own"
	for prefix, want := range map[string]bool{"": true, "/shop": false} {
		announceVersion(t, a, "v2", prefix, "hosts", `["b.test"]`)
		var got []string
		for _, notice := range f.Gateway.Table().Notices() {
			if strings.HasPrefix(notice.Problem, "depends on the prefix") {
				got = append(got, notice.Key)
			}
		}
		if (strings.Join(got, " ") == keys) != want {
			t.Errorf("prefix %q: got %s", prefix, got)
		}
	}
}

func TestStandbyServesWithTheSettingsOfItsService(t *testing.T) {
	for settings, want := range map[string]string{`{"pathPrefix":"/v"}`: "v1 /v/x", `{"pathRemovePrefix":"/shop/api"}`: "v1 /x"} {
		f := gatewaytest.Start(t, "")
		a := gatewaytest.AnnounceTo(t, f)
		f.Put("gateway/routes/shop", settings)
		announceVersion(t, a, "v1", "/shop/api")
		announceVersion(t, a, "v2", "/shop", "weight", "0")
		wantBodies(t, f, want, "/shop/api/x")
	}
}
