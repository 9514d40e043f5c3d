package gateway_test

import (
	"fmt"
	"net"
	"testing"

	"grapevine/gateway"
	"grapevine/gateway/internal/gatewaytest"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
)

// The limits are about 10 % above the measured sizes. The test is not parallel, because it measures the whole heap.
func TestMemoryOfLargeTables(t *testing.T) {
	const n = 5000
	own := gatewaytest.Filled(t, 0)
	var ops []kv.Op
	for i := range n {
		value := gatewaytest.Route(fmt.Sprintf("/service-%d/{**rest}", i), fmt.Sprintf("http://127.0.0.1:%d", i+1))
		ops = append(ops, kv.Put(kv.Key(fmt.Sprint("gateway/routes/r", i)), []byte(value)))
	}
	gatewaytest.Apply(t, own, ops...)
	announced, _ := gateway.AnnounceMany(t, n, n/10)
	for _, row := range []struct {
		item  string
		store *kv.Store
		limit int64
	}{
		{"route with its own backend", own, 3100},
		{"announced instance", announced, 1850},
	} {
		before := gateway.Heap()
		g := gateway.New(gateway.Options{Source: row.store, Keeper: row.store})
		t.Cleanup(g.Close)
		if err := g.Load(); err != nil {
			t.Fatal(err)
		}
		g.Table().Routes() // listing must not build anything that stays in memory
		g.Table().Clusters()
		size := int64(gateway.Heap()-before) / n
		if t.Logf("each %s takes %d bytes", row.item, size); size > row.limit {
			t.Errorf("want at most %d", row.limit)
		}
	}
}

// The sizes include the test's own ends of the connections, and no stacks.
func TestMemoryOfUse(t *testing.T) {
	if gatewaytest.OverNetHTTP {
		t.Skip("net/http has its own buffers")
	}
	const n = 400
	backend, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer backend.Close()
	f := gatewaytest.Start(t, "")
	routes := map[string]string{"silent": gatewaytest.Forwarding(`"path":"/silent","timeout":"1h"`, "http://"+backend.Addr().String())}
	to := gatewaytest.Backend(t, "b")
	for i := range n + 1 {
		routes[fmt.Sprint("r", i)] = gatewaytest.Route(fmt.Sprint("/", i), to)
	}
	f.Routes(routes)
	f.Get(fmt.Sprint("/", n))
	keep := func(conn net.Conn, err error) net.Conn {
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { conn.Close() })
		return conn
	}
	send := func(path string) net.Conn {
		conn := keep(net.Dial("tcp", f.Address))
		fmt.Fprintf(conn, "GET %s HTTP/1.1\r\nHost: a\r\n\r\n", path)
		return conn
	}
	await := func(conn net.Conn) {
		if _, err := conn.Read(make([]byte, 1)); err != nil {
			t.Fatal(err)
		}
	}
	for _, row := range []struct {
		item  string
		limit int64
		add   func(i int)
	}{
		{"used route", 3700, func(i int) { f.Get(fmt.Sprint("/", i)) }},
		{"idle connection", 3700, func(int) { await(send("/0")) }},
		{"waiting request", 14000, func(int) {
			send("/silent")
			await(keep(backend.Accept()))
		}},
	} {
		before := gateway.Heap()
		for i := range n {
			row.add(i)
		}
		// A connection gives its buffers back only after a pause.
		testutil.Eventually(t, fmt.Sprintf("each %s takes at most %d bytes", row.item, row.limit), func() bool {
			return int64(gateway.Heap()-before)/n <= row.limit
		})
	}
}
