package main

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"syscall"
	"testing"

	"grapevine/internal/testing/dockertest"
	"grapevine/internal/testing/testutil"
)

// agent announce --docker announces a container that has labels. The gateway then forwards requests to the container.
func TestAnnounceDocker(t *testing.T) {
	t.Parallel()
	p := startAgent(t, t.TempDir())
	inside := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { w.Write([]byte("from the container")) }))
	defer inside.Close()
	address := strings.TrimPrefix(inside.URL, "http://")
	engine := dockertest.Start(t)
	engine.Run(dockertest.Container{
		ID: "4f2d0c7a91be33", Name: "shop", Labels: map[string]string{"grapevine.path": "/shop/{**rest}"},
		Ports: map[string][]string{"8080/tcp": {address}},
	})
	w := startWrapped(t, []string{"DOCKER_HOST=" + engine.Host()}, "--addr", "unix://"+p.socket, "--docker")
	testutil.Eventually(t, "the container is announced", func() bool { return p.listed()[inside.URL] == "shop/4f2d0c7a91be healthy" })
	testutil.Eventually(t, "the container gets requests", func() bool { return p.ask(t.Context(), "GET", "/shop/x", "").body == "from the container" })
	w.signal(syscall.SIGTERM)
	if code := w.code(); code != 0 {
		t.Errorf("exit code %d", code)
	}
	if !strings.Contains(w.output.String(), "msg=drained") {
		t.Error("the container was not drained")
	}
	testutil.Eventually(t, "the container is gone", func() bool { return len(p.listed()) == 0 })
}
