package api_test

import (
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"grapevine/agent/api"
	"grapevine/agent/operation"
	"grapevine/gateway"
	"grapevine/kv"
	"grapevine/kv/consensus"
)

// BenchmarkWrite measures a write among 100,000 routes, with its check, its review and the new table.
func BenchmarkWrite(b *testing.B) {
	for name, restriction := range map[string]string{"open": "", "restricted": `,"ipAllowList":["10.0.0.0/8"]`} {
		b.Run(name, func(b *testing.B) {
			server := serveManyRoutes(b, restriction)
			for _, row := range [][2]string{
				{"routes/open", `{"hosts":["new.test"],"path":"/%d","backends":["http://127.0.0.1:1"]}`},
				{"routes/keyed", `{"hosts":["h1.test"],"path":"/keyed/%d","backends":["http://127.0.0.1:2"],"credentials":{"apiKey":{}}}`},
				{"clusters/shop", `{"destinations":{"a":"http://127.0.0.1:3%03d"}}`},
				{"clusters/shop", `{"destinations":{"a":"http://127.0.0.1:1%03d"}}`}, // other routes have these addresses
				{"consumers/ann", `{"description":"%d"}`},
				{"policies/p", `{"limit":%d}`},
				{"config/timeouts", `{"timeout":"%dms"}`},
			} {
				b.Run(row[0], func(b *testing.B) {
					b.ReportAllocs()
					for i := 1; b.Loop(); i++ {
						r, _ := http.NewRequestWithContext(b.Context(), "PUT", server.URL+"/v1/kv/gateway/"+row[0], strings.NewReader(fmt.Sprintf(row[1], i%1000)))
						r.Header.Set("Content-Type", "application/json")
						response, err := server.Client().Do(r)
						if err != nil {
							b.Fatal(err)
						}
						body, _ := io.ReadAll(response.Body)
						response.Body.Close()
						if response.StatusCode > 202 {
							b.Fatalf("%s", body)
						}
					}
				})
				r, _ := http.NewRequestWithContext(b.Context(), "DELETE", server.URL+"/v1/kv/gateway/"+row[0], nil)
				if response, err := server.Client().Do(r); err == nil {
					response.Body.Close()
				}
			}
		})
	}
}

// serveManyRoutes returns the API of a node with 100,000 routes. Every tenth has the restriction, and half use one cluster.
func serveManyRoutes(b *testing.B, restriction string) *httptest.Server {
	store, err := kv.Open(kv.Options{})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { store.Close() })
	unchecked := consensus.NewSingle(store, func(_, _ kv.View) error { return nil })
	for host := range 1000 {
		ops := []kv.Op{kv.Put("gateway/clusters/shop", []byte(`{"destinations":{"a":"http://127.0.0.1:3"}}`))}
		for i := range 100 {
			value := fmt.Sprintf(`{"hosts":["h%d.test"],"path":"/r%d/{**rest}","backends":["http://127.0.0.1:%d"]`, host, i, 1000+host)
			if i%2 == 1 {
				value = fmt.Sprintf(`{"hosts":["h%d.test"],"path":"/r%d/{**rest}","cluster":"shop"`, host, i)
			}
			if i%10 == 0 {
				value += restriction
			}
			ops = append(ops, kv.Put(kv.Key(fmt.Sprintf("gateway/routes/r%d-%d", host, i)), []byte(value+"}")))
		}
		if _, err := unchecked.Propose(b.Context(), kv.Txn{ID: fmt.Sprint(host), Then: ops}); err != nil {
			b.Fatal(err)
		}
	}
	g := gateway.New(gateway.Options{Source: store, Keeper: store})
	if err := g.Load(); err != nil {
		b.Fatal(err)
	}
	b.Cleanup(g.Close)
	go g.Run(b.Context())
	a := api.New(api.Options{
		Store: store, Gateway: g, Log: consensus.NewSingle(store, g.Check), Logger: slog.New(slog.DiscardHandler),
		Node: func() api.Node { return api.Node{ID: nodeID} },
	})
	b.Cleanup(a.Close)
	server := httptest.NewServer(a.Handler(operation.Socket))
	b.Cleanup(server.Close)
	return server
}
