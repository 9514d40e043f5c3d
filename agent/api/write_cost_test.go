package api_test

import (
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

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
			measureWrites(b, serveBatches(b, 1000, func(host int) []kv.Op { return routesOfHost(host, restriction) }), [][2]string{
				{"routes/open", `{"hosts":["new.test"],"path":"/%d","backends":["http://127.0.0.1:1"]}`},
				{"routes/keyed", `{"hosts":["h1.test"],"path":"/keyed/%d","backends":["http://127.0.0.1:2"],"credentials":{"apiKey":{}}}`},
				{"clusters/shop", `{"destinations":{"a":"http://127.0.0.1:3%03d"}}`},
				{"clusters/shop", `{"destinations":{"a":"http://127.0.0.1:1%03d"}}`}, // other routes have these addresses
				{"consumers/ann", `{"routes":["*"],"description":"%d"}`},
				{"policies/p", `{"limit":%d}`},
				{"config/timeouts", `{"timeout":"%dms"}`},
			})
		})
	}
}

// BenchmarkWriteAmongTenants is like BenchmarkWrite, with 1,000 routes and 10,000 tenants that each have a cluster of their own.
func BenchmarkWriteAmongTenants(b *testing.B) {
	server := serveBatches(b, 100, func(batch int) []kv.Op {
		ops := append(routesOfHost(batch%10, `,"ipAllowList":["10.0.0.0/8"]`), kv.Put("gateway/config/tenancy", []byte(`{}`)))
		for i := batch * 100; i < (batch+1)*100; i++ {
			ops = append(ops,
				kv.Put(kv.Key(fmt.Sprint("gateway/clusters/own", i)), fmt.Appendf(nil, `{"destinations":{"a":"http://127.0.0.2:%d"}}`, i+1)),
				kv.Put(kv.Key(fmt.Sprint("gateway/tenants/t", i)), fmt.Appendf(nil, `{"hosts":["t%d.test"],"clusters":{"shop":"own%[1]d"}}`, i)))
		}
		return ops
	})
	measureWrites(b, server, [][2]string{
		{"routes/open", `{"hosts":["new.test"],"path":"/%d","cluster":"shop"}`},
		{"routes/keyed", `{"hosts":["h1.test"],"path":"/keyed/%d","cluster":"shop","credentials":{"apiKey":{}}}`},
		{"routes/split", `{"hosts":["new.test"],"path":"/s","split":[{"cluster":"shop","weight":1},{"cluster":"own%d","weight":1}]}`},
		{"tenants/t1", `{"hosts":["t1.test"],"clusters":{"shop":"own%d"}}`},
		{"clusters/own7", `{"destinations":{"a":"http://127.0.0.1:3%03d"}}`},
		{"clusters/shop", `{"destinations":{"a":"http://127.0.0.1:3%03d"}}`},
	})
}

// measureWrites runs a benchmark for each row, which has a key and the format of its values.
func measureWrites(b *testing.B, server *httptest.Server, rows [][2]string) {
	for _, row := range rows {
		b.Run(row[0], func(b *testing.B) {
			b.ReportAllocs()
			runtime.GC()
			began := cpuTime() // the gateway paces its tables, which hides the work of a write in ns/op
			defer func() { b.ReportMetric(float64(cpuTime()-began)/float64(b.N), "cpu-ns/op") }()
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
}

func cpuTime() time.Duration {
	var used syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &used) // it fails only for invalid arguments
	return time.Duration(used.Utime.Nano() + used.Stime.Nano())
}

// routesOfHost returns 100 routes. Every tenth has the restriction, and half use one cluster.
func routesOfHost(host int, restriction string) []kv.Op {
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
	return ops
}

// serveBatches returns the API of a node whose store has got a number of batches of writes.
func serveBatches(b *testing.B, batches int, batch func(int) []kv.Op) *httptest.Server {
	store, err := kv.Open(kv.Options{})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { store.Close() })
	unchecked := consensus.NewSingle(store, func(_, _ kv.View) error { return nil })
	for i := range batches {
		if _, err := unchecked.Propose(b.Context(), kv.Txn{ID: fmt.Sprint(i), Then: batch(i)}); err != nil {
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
