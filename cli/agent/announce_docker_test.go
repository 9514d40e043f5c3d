package main

import (
	"crypto/rand"
	"net/http"
	"net/http/httptest"
	"strings"
	"syscall"
	"testing"

	"grapevine/agent/agenttest"
	"grapevine/announce"
	"grapevine/internal/testing/dockertest"
	"grapevine/internal/testing/testutil"
)

// agent announce --docker announces a container that has labels. The gateway then forwards requests to the container.
func TestAnnounceDocker(t *testing.T) {
	testutil.Extended(t)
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
	w.Await(t, "the container is announced", func() bool { return p.listed()[inside.URL] == "shop/4f2d0c7a91be healthy" })
	w.Await(t, "the container gets requests", func() bool { return p.ask(t.Context(), "GET", "/shop/x", "").body == "from the container" })
	w.signal(syscall.SIGTERM)
	if code := w.code(); code != 0 {
		t.Errorf("exit code %d", code)
	}
	if !strings.Contains(w.Log.String(), "msg=drained") {
		t.Error("the container was not drained")
	}
	testutil.Eventually(t, "the container is gone", func() bool { return len(p.listed()) == 0 })
}

func TestStatesOfAContainer(t *testing.T) {
	testutil.Extended(t)
	t.Parallel()
	p := startAgent(t, t.TempDir())
	engine := dockertest.Start(t)
	engine.Run(dockertest.Container{
		ID: "a", Name: "shop", Health: "healthy", Labels: map[string]string{"grapevine.path": "/shop/{**rest}"},
		Ports: map[string][]string{"8080/tcp": {strings.TrimPrefix(testutil.RefusingURL(), "http://")}},
	})
	startWrapped(t, []string{"DOCKER_HOST=" + engine.Host()}, "--addr", "unix://"+p.socket, "--docker")
	const list, serving = "/v1/instances", `"state":"serving"`
	p.awaitText(list, serving)
	p.cli("instances", "weight", "shop/a", "7")
	engine.SetHealth("a", "unhealthy")
	p.awaitText(list, `"state":"unhealthy"`, `"state":"down"`, `"use":"no"`)
	p.cli("instances", "drain", "shop/a")
	engine.SetHealth("a", "healthy")
	p.awaitText(list, `"serves":true`, `"state":"draining"`, `"weight":7`)

	engine.Die("a")
	p.awaitText(list, `"instances":[]`)
	engine.Restart("a")
	p.awaitText(list, serving, `"weight":1`)

	engine.Die("a")
	p.awaitText("/v1/stats?attention=1", `"warning","title":"Service shop is down"`) // no client has asked for it
	_, status, _ := p.cli("status")
	testutil.Contains(t, status, "shop is down: its last instance is gone")
	_, _, messages := p.cli("instances", "list")
	testutil.Contains(t, messages, "service shop is down")

	engine.Restart("a")
	p.awaitText(list, serving)
	engine.Kill("a", 15)
	engine.Remove("a")
	p.awaitText(list, `"instances":[]`, `"state":"stopped"`)
}

func TestTwoAnnouncersRestartInTurn(t *testing.T) {
	testutil.Extended(t)
	t.Parallel()
	run, first, second := startForCanaries(t)
	nodes := []*agenttest.Node{first, second}
	inside := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer inside.Close()
	engine := dockertest.Start(t)
	engine.Run(dockertest.Container{
		ID: "a", Name: "app", Labels: map[string]string{"grapevine.path": "/app", "grapevine.routes.ui.path": "/ui"},
		Ports: map[string][]string{"8080/tcp": {inside.Listener.Addr().String()}},
	})
	var announcers [2]*wrapped
	start := func(i int) {
		w := startWrapped(t, []string{"DOCKER_HOST=" + engine.Host()}, "--addr", "http://"+nodes[i].Addresses()["admin"], "--docker", "--drain", "1m")
		w.Await(t, "the announcement", func() bool { return strings.Count(w.Log.String(), "msg=announced") >= 2 })
		awaitAnnouncementsOf(t, nodes[i], nodes[1-i]) // a command changes only the copies that its node knows
		announcers[i] = w
	}
	await := func(status int) {
		t.Helper()
		for _, n := range nodes {
			n.Await(http.StatusText(status), func() bool { got, _ := n.Get("/app"); return got == status })
			n.Await("the other route of the port", func() bool { got, _ := n.Get("/ui"); return got == http.StatusOK })
		}
	}
	restartInTurn := func(status int) {
		t.Helper()
		await(status)
		for i, w := range announcers {
			w.signal(syscall.SIGTERM)
			w.code()
			testutil.Contains(t, w.Log.String(), "msg=drained")
			await(status)
			start(i)
		}
		await(status)
	}
	start(0)
	start(1)
	restartInTurn(http.StatusOK)
	run.want("instances weight app/a 7", 0)
	run.want("instances drain app/a", 0)
	restartInTurn(http.StatusServiceUnavailable)
	run.want("instances list -o json", 0, `"operatorWeight": 7`)
	first.MustCall("DELETE", "/v1/instances/app/a/drain", nil, nil)
	await(http.StatusOK)
}

// awaitAnnouncementsOf waits until other has all that has been announced at owner. No API lists the hidden copies of an instance,
// but a node's announcements arrive in order, so it is enough to wait for a further one.
func awaitAnnouncementsOf(t *testing.T, owner, other *agenttest.Node) {
	t.Helper()
	backend := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer backend.Close()
	route := "marker-" + strings.ToLower(rand.Text())
	marker, err := announce.Start(t.Context(), announce.Config{
		Agent: "http://" + owner.Addresses()["admin"], Route: route, Path: "/" + route, Address: backend.URL,
	})
	if err != nil {
		t.Fatal(err)
	}
	defer marker.Close()
	other.Await("the marker", func() bool { got, _ := other.Get("/" + route); return got == http.StatusOK })
}

func TestEachRouteOfAContainerNeedsAGrant(t *testing.T) {
	testutil.Extended(t)
	t.Parallel()
	p := startAgent(t, t.TempDir())
	p.setPolicy(`{"default":"deny","grants":[{"token":"` + hashOf("granted") + `","routes":["shop"]}]}`)
	engine := dockertest.Start(t)
	engine.Run(dockertest.Container{ID: "a", Name: "shop", Labels: map[string]string{
		"grapevine.address": testutil.RefusingURL(), "grapevine.path": "/shop/{**rest}", "grapevine.routes.ui.path": "/shop/ui",
	}})
	token := writeFile(t, "token", []byte("granted"))
	w := startWrapped(t, []string{"DOCKER_HOST=" + engine.Host()}, "--addr", "unix://"+p.socket, "--docker", "--token-file", token)
	w.Await(t, "the refusal", func() bool { return strings.Contains(w.Log.String(), "route=shop-ui") })
	testutil.Contains(t, w.Log.String(), "msg=announced")
	p.awaitText("/v1/instances", `"instances":[]`)
	w.Await(t, "the drain", func() bool { return strings.Contains(w.Log.String(), "msg=drained") })
}
