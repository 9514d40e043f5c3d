package access_test

import (
	"fmt"
	"log/slog"
	"net/netip"
	"testing"

	"grapevine/gateway"
	"grapevine/gateway/gatewaytest"
	"grapevine/gateway/telemetry/tail"
	"grapevine/internal/testing/testutil"
)

const (
	insideOrOffice = `["127.0.0.0/8","10.0.0.0/8","192.0.2.9"]`
	viaBalancer    = "X-Forwarded-For: 203.0.113.9"
)

// clientLists has each place for a list of allowed clients, and the status for the others.
var clientLists = map[string]struct {
	route, key, value, field string
	status                   int
}{
	"ipAllowList": {route: `,"ipAllowList":` + insideOrOffice, field: "ipAllowList", status: 403},
	"clients":     {route: `,"clients":` + insideOrOffice, field: "clients", status: 404},
	"all routes":  {key: "gateway/config/access", value: `{"ipAllowList":` + insideOrOffice + `}`, field: "ipAllowList", status: 403},
	"requirement": {key: "gateway/requirements/inside", value: `{"paths":["/admin"],"ipAllowList":` + insideOrOffice + `}`, field: "ipAllowList", status: 403},
}

func startWithClientList(t *testing.T, name string) (*gatewaytest.Fixture, *testutil.Log) {
	log, list := new(testutil.Log), clientLists[name]
	f := gatewaytest.StartWith(t, gatewaytest.NewStore(t), gateway.Options{Static: gatewaytest.Parse(t, ""), Logger: slog.New(slog.NewTextHandler(log, nil))})
	f.Put("gateway/routes/admin", `{"path":"/admin","respond":{}`+list.route+`}`)
	if list.key != "" {
		f.Put(list.key, list.value)
	}
	return f, log
}

func TestUntrustedProxyIsAdmittedOnlyWithItsClient(t *testing.T) {
	for name, list := range clientLists {
		t.Run(name, func(t *testing.T) {
			f, _ := startWithClientList(t, name)
			for _, fields := range [][]string{
				nil,
				{"X-Forwarded-For: 192.168.1.7"},
				{"X-Forwarded-For: 100.64.0.1, fd00::1"},
				{"X-Forwarded-For: unknown"},
				{"X-Forwarded-For: 192.0.2.9", "X-Real-IP: 192.0.2.9"},
				{"X-Forwarded-For: 203.0.113.9, 192.0.2.9"},
				{"Forwarded: by=203.0.113.9;for=_hidden"},
			} {
				wantStatusOf(t, f, 200, "GET", "/admin", fields...)
			}
			for _, fields := range [][]string{
				{viaBalancer},
				{"X-Forwarded-For: 10.1.2.3, 203.0.113.9"},
				{"X-Forwarded-For: 192.0.2.9, 203.0.113.9, 10.0.0.7"},
				{"X-Forwarded-For: 192.0.2.9", viaBalancer},
				{"X-Forwarded-For: nonsense,203.0.113.9:4711"},
				{"X-Forwarded-For: ::ffff:203.0.113.9"},
				{"X-Real-IP: 203.0.113.9"},
				{"X-Forwarded-For: 192.0.2.9", "X-Real-IP: 203.0.113.9"},
				{`Forwarded: proto=https; For="[2001:db8::1]:4711"`},
			} {
				wantStatusOf(t, f, list.status, "GET", "/admin", fields...)
			}

			f.Put("gateway/config/headers", `{"trustedProxies":["loopback"]}`)
			wantStatusOf(t, f, 200, "GET", "/admin", "X-Forwarded-For: 10.0.0.7")
			wantStatusOf(t, f, 200, "GET", "/admin", "X-Forwarded-For: 203.0.113.9, 192.0.2.9")
			wantStatusOf(t, f, list.status, "GET", "/admin", "X-Forwarded-For: 203.0.113.9, 10.0.0.7")
		})
	}
}

func TestRefusalOfUntrustedProxyNamesTrustedProxies(t *testing.T) {
	for name, list := range clientLists {
		t.Run(name, func(t *testing.T) {
			f, log := startWithClientList(t, name)
			q := gatewaytest.Question("GET /admin\n" + viaBalancer)
			q.Client = netip.MustParseAddr("10.0.0.5")
			e, err := f.Gateway.Table().Explain(q)
			if err != nil || e.Status != list.status {
				t.Errorf("Explain: got %d, %v, want %d", e.Status, err, list.status)
			}
			testutil.Contains(t, fmt.Sprint(e.Detail, e.Candidates), "203.0.113.9", list.field, "trustedProxies")
			if alarms := f.Gateway.RefusalAlarms(); alarms != nil {
				t.Errorf("before the first refusal: got the alarms %v", alarms)
			}

			f.Get("/admin", viaBalancer)
			f.Get("/admin", viaBalancer)
			testutil.Contains(t, fmt.Sprint(f.Gateway.RefusalAlarms().Sentences("")), "127.0.0.1", list.field, "trustedProxies")
			if lines := log.Lines("level=WARN", "trustedProxies"); len(lines) != 1 {
				t.Errorf("got the warnings %q, want one", lines)
			}
			log.Await(t, "203.0.113.9")
			batch, err := f.Gateway.Tail(tail.Request{Limit: 10})
			if err != nil || len(batch.Requests) == 0 {
				t.Fatalf("Tail: got %v, %v", batch, err)
			}
			testutil.Contains(t, batch.Requests[0].Cause, "203.0.113.9", list.field, "trustedProxies")

			f.Put("gateway/config/headers", `{"trustedProxies":["loopback"]}`)
			if alarms := f.Gateway.RefusalAlarms(); alarms != nil {
				t.Errorf("with trustedProxies: got the alarms %v", alarms)
			}
		})
	}
}
