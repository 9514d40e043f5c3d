//go:build linux && !race && !portable

// The limits are those of the released build. With the race detector, a waiting request takes half as much again.

package gateway_test

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"testing"

	"grapevine/gateway"
	"grapevine/gateway/gatewaytest"
	"grapevine/internal/testing/testutil"
)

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
	for range n { // so that what the first requests allocate once, for example in each event loop, counts for no route
		f.Get(fmt.Sprint("/", n))
	}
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
	// The fixture keeps a record of each connection, so the requests for the routes share one.
	client := &http.Client{Transport: new(http.Transport)}
	defer client.CloseIdleConnections()
	use := func(route int) {
		response, err := client.Get(fmt.Sprintf("http://%s/%d", f.Address, route))
		if err != nil {
			t.Fatal(err)
		}
		defer response.Body.Close()
		if body, err := io.ReadAll(response.Body); err != nil || response.StatusCode != http.StatusOK {
			t.Fatalf("got %d %s, %v", response.StatusCode, body, err)
		}
	}
	use(n)
	for _, row := range []struct {
		item  string
		limit int64
		add   func(i int)
	}{
		{"used route", 2750, use},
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
		var size int64
		// A connection gives its buffers back only after a pause.
		testutil.Eventually(t, fmt.Sprintf("each %s takes at most %d bytes", row.item, row.limit), func() bool {
			size = int64(gateway.Heap()-before) / n
			return size <= row.limit
		})
		t.Logf("each %s takes %d bytes", row.item, size)
	}
}
