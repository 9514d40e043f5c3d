package backends_test

import (
	"testing"

	"grapevine/gateway/discovery"
	"grapevine/gateway/gatewaytest"
	"grapevine/kv"
)

func putBelowGateway(key, value string) kv.Op { return kv.Put(kv.Key("gateway/"+key), []byte(value)) }

func TestNewDiscoverKeepsDestinations(t *testing.T) {
	old := gatewaytest.Backend(t, "old")
	for _, kind := range []string{"listed", "backends", "announced"} {
		t.Run(kind, func(t *testing.T) {
			f := gatewaytest.Start(t, "")
			a := gatewaytest.AnnounceTo(t, f)
			f.Put("gateway/routes/r", gatewaytest.OnCluster("/r", "shop"))
			switch kind {
			case "listed":
				f.Put("gateway/clusters/shop", `{"destinations":{"a":"`+old+`"}}`)
			case "backends":
				f.Put("gateway/routes/r", gatewaytest.Route("/r", old))
			case "announced":
				a.Announce("shop/x", "/open", old)
			}
			want := func(step, backend string) {
				t.Helper()
				if got := f.Get("/r").Seen(t).Backend; got != backend {
					t.Errorf("%s: got %s, want %s", step, got, backend)
				}
			}
			f.Txn(putBelowGateway("clusters/shop", `{`+inConsul+`}`), putBelowGateway("routes/r", `{"path":"/r","cluster":"shop","timeout":"9s"}`))
			want("without a list", "old")
			f.Put("gateway/routes/other", gatewaytest.Route("/other", old))
			want("after an unrelated write", "old")
			if kind == "announced" {
				a.Do(a.Own.WithdrawAll())
				f.Get("/r").WantProblem(t, 503, "no_destination")
			}
			discover(a, 1, found(t, "new", discovery.Healthy))
			want("with a list", "new")
			f.Put("gateway/clusters/shop", `{"discover":{"consul":"other"}}`)
			want("after another change", "new")
		})
	}
}

func TestKeptDestinationsGetNothingNew(t *testing.T) {
	const allow = `,"allowSecrets":["secret:api"]}`
	const route = `{"path":"/r","cluster":"shop",` + gatewaytest.WithSecret
	start := putBelowGateway("clusters/shop", `{`+inConsul+allow)
	for name, change := range map[string]kv.Op{
		"secret": putBelowGateway("secrets/api", `{"value":"new"}`),
		"route":  putBelowGateway("routes/more", gatewaytest.OnCluster("/more", "shop")),
		"access": putBelowGateway("routes/r", route+`}`),
		"guard":  kv.Delete("gateway/routes/guard"),
		"tls":    putBelowGateway("clusters/shop", `{"tls":{"serverName":"shop.test"},`+inConsul+allow),
		"scheme": putBelowGateway("clusters/shop", `{"discover":{"consul":"shop","scheme":"https"}`+allow),
	} {
		for _, when := range []string{"together", "later"} {
			t.Run(name+" "+when, func(t *testing.T) {
				f := gatewaytest.StartWithSecret(t, "")
				f.Put("gateway/clusters/shop", `{"destinations":{"a":"`+gatewaytest.Backend(t, "old")+`"}`+allow)
				f.Put("gateway/routes/r", route+`,"clients":["127.0.0.0/8"]}`)
				f.Put("gateway/routes/guard", `{"path":"/admin","clients":["127.0.0.0/8"],"respond":{"status":200}}`)
				ops := []kv.Op{change}
				if when == "later" {
					f.Txn(start)
					f.WantStatus("/r", 200)
				} else if change.Key != start.Key {
					ops = append(ops, start)
				}
				f.Txn(ops...)
				f.Get("/r").WantProblem(t, 503, "no_destination")
			})
		}
	}
}
