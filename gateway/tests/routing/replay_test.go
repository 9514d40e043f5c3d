package routing_test

import (
	"fmt"
	"strings"
	"testing"

	"grapevine/gateway"
	"grapevine/gateway/analysis/replay"
	"grapevine/gateway/gatewaytest"
	"grapevine/kv"
)

func TestReplay(t *testing.T) {
	store, err := kv.Open(kv.Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { store.Close() })
	f := gatewaytest.StartWith(t, store, gateway.Options{Sample: new(replay.Sample)})
	destinations := func(name string) string {
		return `{"destinations":{"a":{"address":"` + gatewaytest.Backend(t, name) + `"}}}`
	}
	const shop, beta = `{"path":"/shop/{**rest}","cluster":"old"`, `{"path":"/shop/{**rest}","cluster":"new"`
	const locked = `{"path":"/locked","credentials":{"basic":true}`
	f.Put("gateway/clusters/old", destinations("old"))
	f.Put("gateway/clusters/new", destinations("new"))
	f.Put("gateway/config/tenancy", `{"pathPrefix":"/t"}`)
	f.Put("gateway/tenants/acme", `{}`)
	f.Put("gateway/routes/shop", shop+`}`)
	f.Put("gateway/routes/locked", locked+`,"cluster":"new"}`)
	f.Get("/shop/a?v=a%20b", "x-beta: yes", "Authorization: Bearer hunter2")
	f.Get("/t/acme/shop/b?v=2", "X-Beta: no", "Cookie: id=hunter2; group=beta")
	f.Get("/locked")
	f.Get("/missing")
	f.Get("/openapi.json")
	const all = " /shop/a /t/acme/shop/b"
	live := f.Gateway.Table()
	for _, tc := range []struct{ key, value, want string }{
		{"routes/shop", shop + `,"description":"x"}`, ""},
		{"routes/shop", "", "no-route" + all},
		{"routes/shop", shop + `,"methods":["PUT"]}`, "no-route" + all},
		{"routes/shop", `{"path":"/shop/a","cluster":"old"}`, "no-route /t/acme/shop/b"},
		{"routes/shop", beta + `}`, "rerouted" + all},
		{"routes/shop", shop + `,"pathPrefix":"/v2"}`, "rerouted" + all},
		{"routes/shop", shop + `,"timeout":"1s"}`, "settings" + all},
		{"routes/shop", shop + `,"credentials":{"basic":true}}`, "response" + all},
		{"routes/shop", shop + `,"ipDenyList":["127.0.0.0/8"]}`, "response" + all},
		{"routes/shop", shop + `,"ipDenyList":["10.0.0.0/8"]}`, ""},
		{"routes/shop", `{"path":"/shop/{**rest}","redirect":{"to":"/"}}`, "response" + all},
		{"routes/shop", `{"path":"/shop/{**rest}","split":[{"cluster":"old","weight":9},{"cluster":"new","weight":1}]}`, "rerouted" + all},
		{"routes/shop", `{"path":"/shop/{**rest}","split":[{"cluster":"old","weight":1},{"cluster":"new","weight":0,"cookies":[{"name":"group","value":"beta"}]}]}`, "rerouted /t/acme/shop/b"},
		{"routes/beta", beta + `,"headers":[{"name":"X-Beta","value":"yes"}]}`, "rerouted /shop/a"},
		{"routes/beta", beta + `,"query":[{"name":"v","values":["a b"]}]}`, "rerouted /shop/a"},
		{"routes/beta", beta + `,"headers":[{"name":"Authorization","present":false}]}`, "rerouted /t/acme/shop/b"},
		{"routes/beta", beta + `,"headers":[{"name":"Authorization","value":"Bearer hunter2"}]}`, "unknown /shop/a untested"},
		{"routes/beta", beta + `,"headers":[{"name":"X-Beta","regex":"y.*"}]}`, "unknown" + all + " untested"},
		{"routes/locked", locked + `,"cluster":"old"}`, "rerouted /locked"},
		{"routes/found", `{"path":"/missing","cluster":"new"}`, "rerouted /missing"},
		{"routes/idle", `{"path":"/idle","cluster":"new"}`, "untested"},
		{"clusters/old", destinations("other"), "rerouted" + all},
		{"tenants/acme", `{"clusters":{"old":"new"}}`, "rerouted /t/acme/shop/b"},
		{"tenants/acme", "", "response /t/acme/shop/b"},
		{"clusters/old", `{"versions":{"header":"X-Beta"},"destinations":{"a":{"address":"http://127.0.0.1:1","version":"yes"}}}`, "response /t/acme/shop/b rerouted /shop/a"},
		{"config/openapi", `{}`, "rerouted /openapi.json untested"},
		{"config/timeouts", `{"timeout":"1s"}`, "untested"},
	} {
		op := kv.Put(kv.Key("gateway/"+tc.key), []byte(tc.value))
		if tc.value == "" {
			op = kv.Delete(op.Key)
		}
		report, err := f.Gateway.Replay(t.Context(), []kv.Op{op})
		if got := summarizeReplay(report); err != nil || got != tc.want || report.Replayed != 5 || strings.Contains(fmt.Sprint(report), "hunter2") {
			t.Errorf("%s = %s: got %q, want %q; %v, %+v", tc.key, tc.value, got, tc.want, err, report)
		}
	}
	if f.Gateway.Table() != live || f.Get("/shop/a").StatusCode != 200 {
		t.Error("the replay has changed the live table")
	}
}

// summarizeReplay returns the kinds of the effects, and the paths of their examples.
func summarizeReplay(report replay.Report) string {
	var words []string
	for _, e := range report.Effects {
		words = append(words, e.Kind)
		for _, example := range e.Examples {
			words = append(words, "/"+strings.SplitN(example, "/", 4)[3])
		}
	}
	if len(report.Untested) > 0 {
		words = append(words, "untested")
	}
	return strings.Join(words, " ")
}
