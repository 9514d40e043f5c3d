//go:build !portable

package agent_test

import (
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"testing"

	"grapevine/internal/testing/testutil"
)

// The agent's own socket is no backend, even in a directory that is allowed.
func TestSocketRoots(t *testing.T) {
	dir := t.TempDir()
	l, err := net.Listen("unix", filepath.Join(dir, "app"))
	if err != nil {
		t.Fatal(err)
	}
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "app") })}
	go server.Serve(l)
	defer server.Close()
	c := config(t)
	c.Socket, c.SocketRoots = filepath.Join(dir, "own"), []string{dir}
	n := start(t, c)
	route := func(name string) string { return `{"path":"/{**r}","backends":["unix://` + dir + "/" + name + `"]}` }

	n.set("gateway/routes/r", route("app"))
	if r := n.get("http", "/"); r.body != "app" {
		t.Errorf("an allowed socket: %s", r)
	}
	testutil.Contains(t, n.do("admin", "PUT", "/v1/kv/gateway/routes/r", route("own")).String(), "422", "this node's API")
	n.set("gateway/routes/r", route("later"))
	if err := os.Symlink("own", filepath.Join(dir, "later")); err != nil {
		t.Fatal(err)
	}
	if r := n.get("http", "/v1/kv/gateway/routes/r"); r.status != 503 {
		t.Errorf("a link to the agent's socket: %s, want 503", r)
	}

	c = config(t)
	c.NoGateway, c.SocketRoots = true, []string{dir}
	testutil.Contains(t, fails(t, c, 2), "--socket-root", "can't be combined with --no-gateway")
}
