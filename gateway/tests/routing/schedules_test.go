package routing_test

import (
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/gateway"
	"grapevine/gateway/gatewaytest"
	"grapevine/gateway/spec"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
)

const (
	ended  = `"activeUntil":"2001-01-01T00:00:00Z"`
	future = `"activeFrom":"2999-01-01T00:00:00Z"`
	begun  = `"activeFrom":"2001-01-01T00:00:00Z"`
	local  = `"ipAllowList":["127.0.0.0/8"]`
)

// In fake time, the clock begins in 2000. The gateway doesn't run, so no table is built after the first one.
func TestScheduleFollowsTheClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := gatewaytest.NewFixture(t, gatewaytest.NewStore(t), gateway.Options{Static: gatewaytest.Parse(t, `
routes:
  plain: {path: /shop, respond: {body: plain}}
  sale: {path: /shop, respond: {body: sale}, activeFrom: "2000-01-01T01:00:00Z", activeUntil: "2000-01-01T02:00:00Z"}`)})
		gatewaytest.MustSucceed(t, f.Gateway.Load())
		defer f.Gateway.Close()
		for _, step := range []struct {
			wait        time.Duration
			body, state string
			findings    int
		}{
			{time.Hour - 1, "plain", "inactive: it is active from 2000-01-01T01:00:00Z", 0},
			{1, "sale", "live: ", 0},
			{time.Hour - 1, "sale", "live: ", 0},
			{1, "plain", "inactive: it was active until 2000-01-01T02:00:00Z", 1},
		} {
			time.Sleep(step.wait)
			w, table := httptest.NewRecorder(), f.Gateway.Table()
			f.Gateway.ServeHTTP(w, httptest.NewRequest("GET", "/shop", nil))
			rows := table.Routes()
			if state := rows[1].State + ": " + rows[1].Problem; w.Body.String() != step.body || state != step.state || rows[0].State != "live" || len(table.Lint()) != step.findings {
				t.Errorf("at %s: got %q, routes %+v, findings %v; want %+v", time.Now(), w.Body, rows, table.Lint(), step)
			}
		}
	})
}

func TestInactiveRouteExposesNothing(t *testing.T) {
	const admin, all = `"path":"/admin/{**r}",`, `"path":"/{**r}"`
	for name, c := range map[string]struct {
		routes []string // named a, b, c
		target string
		want   string
	}{
		"open":                 {[]string{admin + ended, all}, "/admin/x", "b"},
		"restricted":           {[]string{admin + ended + "," + local, all}, "/admin/x", "404"},
		"not yet":              {[]string{admin + future + "," + local, all}, "/admin/x", "404"},
		"other paths":          {[]string{admin + ended + "," + local, all}, "/x", "b"},
		"other methods":        {[]string{admin + ended + `,"methods":["PUT"],` + local, all}, "/admin/x", "b"},
		"no 405":               {[]string{admin + ended + `,"methods":["PUT"]`}, "/admin/x", "404"},
		"spelling":             {[]string{admin + ended + "," + local, `"path":"/{one}"`}, "/admin%2Fx", "400"},
		"as strict":            {[]string{admin + ended + "," + local, admin + begun + "," + local, all}, "/admin/x", "b"},
		"less strict":          {[]string{admin + ended + "," + local, admin + `"ipAllowList":["0.0.0.0/1"]`}, "/admin/x", "404"},
		"behind an open one":   {[]string{admin + ended, admin + ended + "," + local, all}, "/admin/x", "404"},
		"opened by a schedule": {[]string{admin + local, admin + begun}, "/admin/x", "b"},
		"for some clients":     {[]string{admin + ended + `,"clients":["127.0.0.0/8"]`, all}, "/admin/x", "b"},
		"unreadable time":      {[]string{admin + `"activeUntil":"soon",` + local, all}, "/admin/x", "503"},
	} {
		t.Run(name, func(t *testing.T) {
			f := gatewaytest.Start(t, "")
			var ops []kv.Op
			for i, fields := range c.routes {
				ops = append(ops, kv.Put(kv.Key(fmt.Sprintf("gateway/routes/%c", 'a'+i)), fmt.Appendf(nil, `{%s,"respond":{"body":"%c"}}`, fields, 'a'+i)))
			}
			f.Txn(ops...)
			a := f.Get(c.target)
			if a.Body != c.want && fmt.Sprint(a.StatusCode) != c.want {
				t.Errorf("got %d %s, want %s", a.StatusCode, a.Body, c.want)
			}
			if e := explainFromLoopback(f, "GET "+c.target); e.Status != a.StatusCode {
				t.Errorf("got %d, but explained as %d: %s", a.StatusCode, e.Status, e.Detail)
			}
		})
	}
}

func TestInactiveRouteAndItsOtherVersions(t *testing.T) {
	f, to := gatewaytest.Start(t, `routes: {r: {path: /r, respond: {body: file}}}`), gatewaytest.Backend(t, "b")
	f.Put("gateway/routes/r", `{"path":"/r","backends":["`+to+`"],`+local+`}`)
	f.Put("gateway/routes/r", `{"path":"/r","cluster":"missing",`+local+`,`+ended+`}`)
	f.Get("/r").WantProblem(t, 404, "no_route")
	f.Put("gateway/routes/r", `{"path":"/r","backends":["`+to+`"],`+local+`,`+ended+`}`)
	f.Get("/r").WantProblem(t, 404, "no_route")
	e := f.Explain("/r")
	testutil.Contains(t, e.Detail, "Route r is inactive: it was active until 2001-01-01T00:00:00Z")
	testutil.Contains(t, e.Candidates[0].Why, "it was active until")
}

// The default provider's mode restricts a route without any of its fields.
func TestInactiveRouteThatNeedsTheDefaultToken(t *testing.T) {
	f := gatewaytest.Start(t, "")
	f.Put("gateway/config/auth", `{"providers":{"main":{"authority":"https://login.test","mode":"required"}}}`)
	f.Put("gateway/routes/all", `{"path":"/{**r}","respond":{},"allowAnonymous":true}`)
	f.Put("gateway/routes/r", `{"path":"/r","backends":["`+testutil.RefusingURL()+`"],`+ended+`}`)
	f.WantStatus("/other", 200)
	f.Get("/r").WantProblem(t, 404, "no_route")
}

func TestInactiveRouteAndAnnouncements(t *testing.T) {
	for _, c := range []struct{ id, path string }{{"shop", "/shop/{**r}"}, {"other", "/shop/a/{**r}"}, {"other", "/{**r}"}} {
		f := gatewaytest.Start(t, `routes: {shop: {path: "/shop/{**r}", respond: {}, `+strings.ReplaceAll(local+", "+ended, `":`, `": `)+`}}`)
		a := gatewaytest.AnnounceTo(t, f)
		a.Do(a.Own.Put(gatewaytest.InstanceKey(c.id+"/1"), fmt.Appendf(nil, `{"path":%q,"address":%q}`, c.path, gatewaytest.Backend(t, "b"))))
		f.Get("/shop/a/b").WantProblem(t, 404, "no_route")
	}
}

func TestScheduleThatIsNeverActive(t *testing.T) {
	_, err := spec.Decode("gateway/routes/r", []byte(`{"path":"/r","respond":{},`+future+`,`+ended+`}`), spec.FormJSON)
	testutil.Contains(t, fmt.Sprint(err), "must be after activeFrom 2999")
}
