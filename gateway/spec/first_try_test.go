package spec

import (
	"strings"
	"testing"

	"grapevine/gateway/spec/syntax"
)

func TestWrongFirstTryShowsAnExample(t *testing.T) {
	const route = "path=/a,cluster=c,"
	for _, c := range []struct{ kind, wrong, example, right string }{
		{"clusters", "circuitBreaker.failureThreshold=5", "write resilience.circuitBreaker.failureThreshold=VALUE", "resilience.circuitBreaker.failureThreshold=5"},
		{"clusters", `{"circuitBreaker":"on"}`, `write {"resilience": {"circuitBreaker": …}}`, `{"resilience":{"circuitBreaker":"on"}}`},
		{"clusters", "resilience.loadBalancing=random", "write loadBalancing=VALUE", "loadBalancing=random"},
		{"clusters", "address=http://a", "write destinations.NAME.address=VALUE", "destinations.a.address=http://a"},
		{"routes", route + "rate=api", "write limits.rate=VALUE", route + "limits.rate=api"},
		{"routes", route + "circuitBreaker=on", "resilience.circuitBreaker=on in gateway/clusters/ID", route},
		{"routes", route + "limits.rate=10/s", "to limit=10,window=1s, and refer to it with limits.rate=NAME", route + "limits.rate=api"},
		{"clusters", "health.path=/up", "write health.active.path=VALUE", "health.active.path=/up"},
		{"routes", route + "cookies.secure=true", "write transforms.cookies.secure=VALUE", route + "transforms.cookies.secure=true"},
		{"routes", route + "apiKey={}", "write credentials.apiKey.FIELD=VALUE", route + "credentials.apiKey.header=X-Key"},
		{"routes", route + "credentials={apiKey:secret}", "credentials: the shorthand has no braces", route},
		{"policies", "limit=1000/month", "a quota for a day or a month", "limit=1"},
		{"policies", "limit=10/5s", "limit=10,window=5s", "limit=10,window=5s"},
		{"policies", "limit=600r/min", "limit=600,window=1m", "limit=600,window=1m"},
		{"clusters", "destinations=http://a", "write destinations.NAME=http://10.0.0.5:8080", "destinations.one=http://10.0.0.5:8080"},
		{"clusters", `{"destinations":["http://a"]}`, `write {"NAME": "http://10.0.0.5:8080"}`, `{"destinations":{"one":"http://10.0.0.5:8080"}}`},
		{"clusters", "resilience.circuitBreaker={}", "write resilience.circuitBreaker=on", "resilience.circuitBreaker=on"},
		{"routes", route + "idleTimeout=1d", "would be 24h", route},
		{"clusters", "destinations.a.address=http://a,destinations.a.backup=true", "status=degraded", "destinations.a.address=http://a,destinations.a.status=degraded,panicPercent=0"},
		{"routes", "path=/a,backends=http://a:80 backup", "status=degraded", route},
		{"routes", route + `headers=[{"name":"a","value":"b"}]`, `in JSON, as in {"headers": [{…}]}`, route},
		{"routes", route + "cache={}", "write cache=on", route + "cache=on"},
		{"routes", route + "credentials.apiKey={}", `{"credentials": {"apiKey": {}}}`, route + "description={}"},
		{"routes", route + "transforms.cookies.secure=false", "sameSite: lax", route + "transforms.cookies.secure=false,transforms.cookies.sameSite=lax"},
	} {
		said := func(value string) string {
			form := FormShorthand
			if value[0] == '{' {
				form = FormJSON
			}
			d, err := Decode("gateway/"+c.kind+"/a", []byte(value), form)
			if err != nil {
				return err.Error()
			}
			return Faults(d.Notices).Error()
		}
		if got := said(c.wrong); !strings.Contains(got, c.example) {
			t.Errorf("%s: got %q, want %q", c.wrong, got, c.example)
		}
		if got := said(c.right); got != "" {
			t.Errorf("%s: %s", c.right, got)
		}
	}
}

func TestKeyInARouteIsNotRepeated(t *testing.T) {
	for _, credentials := range []string{`"ann:hunter2"`, `{"apiKey":"hunter2"}`, `{"apiKey":["hunter2"]}`} {
		_, err := Decode("gateway/routes/a", []byte(`{"path":"/a","cluster":"c","credentials":`+credentials+`}`), FormJSON)
		if err == nil || strings.Contains(err.Error(), "hunter2") || !strings.Contains(err.Error(), "agent consumers key") {
			t.Errorf("%s: got %v", credentials, err)
		}
	}
}

func TestBracesInAMergeShowAnExample(t *testing.T) {
	_, err := Merge("gateway/routes/a", []byte(`{"path":"/a","cluster":"c"}`), []byte("cache={}"), FormShorthand)
	if err == nil || !strings.Contains(err.Error(), "write cache=on") {
		t.Errorf("got %v", err)
	}
}

func TestSettingAtTheTopOfAFile(t *testing.T) {
	if got := topLevelHint(syntax.Entry{Name: "compression"}); !strings.Contains(got, "config: {compression:") {
		t.Errorf("got %q", got)
	}
}
