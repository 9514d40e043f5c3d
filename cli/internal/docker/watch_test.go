package docker

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"grapevine/announce"
	"grapevine/announce/announcetest"
	"grapevine/internal/testing/dockertest"
	"grapevine/internal/testing/testutil"
)

// waitTimeout is the longest time that a test waits for an event that normally happens at once.
const waitTimeout = 2 * time.Minute

// host simulates a machine with a Docker Engine and an agent. The tested package announces the machine's
// containers.
type host struct {
	t      *testing.T
	docker *dockertest.Engine
	agent  *announcetest.Agent
	log    *testutil.Log
	stop   func()
	moved  atomic.Bool // the host has another address
}

func start(t *testing.T) *host {
	h := &host{t: t, docker: dockertest.Start(t), agent: announcetest.Start(t), log: &testutil.Log{}}
	h.watch()
	return h
}

func (h *host) address(context.Context) (string, error) {
	if h.moved.Load() {
		return "10.0.0.2", nil
	}
	return "10.0.0.1", nil
}

// watch begins to announce the containers.
func (h *host) watch() {
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error)
	go func() {
		ended <- Run(ctx, Config{
			Engine: h.docker.Host(), Host: h.address,
			Announce: announce.Config{Agent: h.agent.Addr(), Region: "eu", Logger: slog.New(slog.NewTextHandler(h.log, nil))},
		})
	}()
	h.stop = sync.OnceFunc(func() {
		cancel()
		if err := <-ended; err != nil {
			h.t.Error(err)
		}
	})
	h.t.Cleanup(func() {
		h.stop()
		if h.t.Failed() {
			h.t.Logf("log:\n%s", h.log)
		}
	})
}

// announced waits until exactly the wanted instances are announced. Each argument has the format "ROUTE/INSTANCE
// ADDRESS".
func (h *host) announced(want ...string) {
	h.t.Helper()
	ctx, cancel := context.WithTimeout(h.t.Context(), waitTimeout)
	defer cancel()
	if err := h.agent.Wait(ctx, func(all []announcetest.Instance) bool {
		var got []string
		for _, i := range all {
			got = append(got, i.RouteID+"/"+i.InstanceID+" "+i.Address)
		}
		return slices.Equal(got, want)
	}); err != nil {
		h.t.Fatalf("want %q: %v", want, err)
	}
}

// logged waits until the log contains the given text, and returns the number of occurrences.
func (h *host) logged(text string) int {
	h.t.Helper()
	for end := time.Now().Add(waitTimeout); time.Now().Before(end); time.Sleep(time.Millisecond) {
		if n := strings.Count(h.log.String(), text); n > 0 {
			return n
		}
	}
	h.t.Fatalf("the log does not contain %q", text)
	return 0
}

func shop(id, port string) dockertest.Container {
	return dockertest.Container{
		ID: id, Name: "shop-" + id, Labels: map[string]string{"grapevine.path": "/shop/{**rest}", "grapevine.route": "shop"},
		Ports: map[string][]string{"8080/tcp": {"0.0.0.0:" + port}}, Networks: map[string]string{"bridge": "172.17.0.2"},
	}
}

func TestContainersFollowTheirHost(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.docker.Run(shop("a", "1001"))
	h.announced("shop/a http://10.0.0.1:1001")
	h.moved.Store(true)
	h.announced("shop/a http://10.0.0.2:1001")
}

// Containers are announced while they run, even if they were started before the watcher.
func TestContainersAreAnnouncedWhileTheyRun(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.stop()
	h.docker.Run(shop("a", "1001"))
	h.docker.Run(dockertest.Container{ID: "other", Name: "other"})
	h.watch()
	h.announced("shop/a http://10.0.0.1:1001")
	h.docker.Run(shop("b", "1002"))
	h.announced("shop/a http://10.0.0.1:1001", "shop/b http://10.0.0.1:1002")
	if region := h.agent.Instances()[0].Region; region != "eu" {
		t.Errorf("the region is %q", region)
	}
	h.docker.Die("a")
	h.announced("shop/b http://10.0.0.1:1002")
	if h.agent.Drains("shop") != 0 {
		t.Error("a dead container was drained")
	}
	h.logged(`msg="withdrawn, because the container has stopped" container=shop-a`)
	h.docker.Restart("a")
	h.announced("shop/a http://10.0.0.1:1001", "shop/b http://10.0.0.1:1002")
	h.docker.Remove("b")
	h.announced("shop/a http://10.0.0.1:1001")
	h.stop()
	h.announced()
	if n := h.agent.Drains("shop"); n != 1 {
		t.Errorf("%d containers were drained at the end, want 1", n)
	}
}

func TestOnlyHealthyContainersAreAnnounced(t *testing.T) {
	t.Parallel()
	h := start(t)
	c := shop("a", "1001")
	c.Health = "starting"
	h.docker.Run(c)
	h.docker.Run(shop("b", "1002"))
	h.announced("shop/b http://10.0.0.1:1002")
	both := []string{"shop/a http://10.0.0.1:1001", "shop/b http://10.0.0.1:1002"}
	for i, change := range []struct{ away, back func() }{
		{func() {}, func() { h.docker.SetHealth("a", "healthy") }},
		{func() { h.docker.Pause("a") }, func() { h.docker.Unpause("a") }},
		{func() { h.docker.Kill("a", 15) }, func() { h.docker.Die("a"); h.docker.Restart("a") }},
	} {
		change.away()
		h.announced(both[1])
		if n := h.agent.Drains("shop"); n != i {
			t.Errorf("change %d: %d drains", i, n)
		}
		change.back()
		h.announced(both...)
	}
	h.docker.Kill("a", 1) // SIGHUP makes many programs reload their configuration, so it must not end the announcement
	h.docker.Remove("b")
	h.announced(both[0])
}

func TestStartingContainerHasAPlaceholder(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		then   func(*dockertest.Engine)
		drains int
	}{
		"healthy": {func(e *dockertest.Engine) { e.SetHealth("a", "healthy") }, 0},
		"dies":    {func(e *dockertest.Engine) { e.Die("a") }, 0},
		"stopped": {func(e *dockertest.Engine) { e.Kill("a", 15) }, 1},
	} {
		h := start(t)
		c := shop("a", "1001")
		c.Health = "starting"
		h.docker.Run(c)
		testutil.Eventually(t, name+": a placeholder", func() bool { return h.agent.Starting("shop") })
		test.then(h.docker)
		testutil.Eventually(t, name+": no placeholder", func() bool { return !h.agent.Starting("shop") })
		if got := h.agent.Drains("shop"); got != test.drains {
			t.Errorf("%s: %d drains, want %d", name, got, test.drains)
		}
	}
}

// The default id of the route is the name of the container.
func TestRenamedContainer(t *testing.T) {
	t.Parallel()
	h := start(t)
	c := shop("a", "1001")
	delete(c.Labels, "grapevine.route")
	h.docker.Run(c)
	h.announced("shop-a/a http://10.0.0.1:1001")
	h.docker.Rename("a", "store")
	h.announced("store/a http://10.0.0.1:1001")
}

func TestContainerThatJoinsANetwork(t *testing.T) {
	t.Parallel()
	h := start(t)
	c := shop("a", "1001")
	c.Labels["grapevine.network"] = "wide"
	h.docker.Run(c)
	h.logged("no address in the network")
	h.docker.Connect("a", "wide", "10.9.0.7")
	h.announced("shop/a http://10.9.0.7:8080")
}

// While the Engine is down, all announcements stay unchanged. They are updated when the Engine runs again.
func TestEngineRestarts(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.docker.Run(shop("a", "1001"))
	h.docker.Run(shop("b", "1002"))
	h.announced("shop/a http://10.0.0.1:1001", "shop/b http://10.0.0.1:1002")
	h.docker.Down()
	h.logged("containers can't be watched; trying again")
	h.docker.Die("a")
	h.docker.Run(shop("c", "1003"))
	h.announced("shop/a http://10.0.0.1:1001", "shop/b http://10.0.0.1:1002")
	h.docker.Up(t)
	h.announced("shop/b http://10.0.0.1:1002", "shop/c http://10.0.0.1:1003")
}

func TestUnreadableContainerStopsNoOthers(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.docker.Run(shop("a", "1001"))
	h.announced("shop/a http://10.0.0.1:1001")
	broken := shop("a", "1009")
	broken.Broken = true
	h.docker.Run(broken)
	h.docker.Run(shop("b", "1002"))
	h.announced("shop/a http://10.0.0.1:1001", "shop/b http://10.0.0.1:1002")
	h.logged("is unexpectedly nil")
	if h.log.Count("containers can't be watched") > 0 {
		t.Error("one container has ended the watch")
	}
	h.docker.Repair("a")
	h.announced("shop/a http://10.0.0.1:1009", "shop/b http://10.0.0.1:1002")
}

// Each problem is logged once, and other containers are not affected.
func TestProblemsAreLoggedOnce(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.agent.Refuse(&announcetest.Problem{Status: 403, Code: "denied", Detail: "no grant covers it"})
	h.docker.Run(shop("a", "1001"))
	h.logged("no grant covers it")
	c := shop("b", "1002")
	c.Labels["grapevine.port"] = "web"
	h.docker.Run(c)
	h.logged("must be a number from 1 to 65535")
	for range 3 {
		h.docker.Kill("a", 1)
		h.docker.Kill("b", 1)
	}
	c = shop("c", "1003")
	c.Labels = map[string]string{"grapevine.path": "/shop/{**rest}", "grapevine.port": "last"}
	h.docker.Run(c)
	h.logged("grapevine.port=last") // events are handled in order, so all earlier events have been handled, too
	h.agent.Refuse(nil)
	for end := time.Now().Add(waitTimeout); len(h.agent.Instances()) == 0 && time.Now().Before(end); time.Sleep(10 * time.Millisecond) {
		h.docker.Kill("a", 1) // each event causes another attempt to announce the container, unless an attempt is still in progress
	}
	h.announced("shop/a http://10.0.0.1:1001")
	for _, text := range []string{"no grant covers it", "grapevine.port=web"} {
		if n := h.logged(text); n != 1 {
			t.Errorf("%q was logged %d times", text, n)
		}
	}
}

func TestAPIVersion(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		oldest, newest int
		want           string
	}{
		{24, 41, "/v1.41"},
		{44, 60, "/v1.51"},
		{55, 60, "/v1.55"},
		{12, 20, `its API has the version "1.20"; 1.24 or newer is needed`},
	} {
		server := dockertest.Start(t)
		server.Supports(test.oldest, test.newest)
		e, err := newEngine(server.Host())
		if err != nil {
			t.Fatal(err)
		}
		err = e.negotiate(t.Context())
		if err != nil && !strings.Contains(err.Error(), test.want) || err == nil && e.version != test.want {
			t.Errorf("%+v: %s, %v", test, e.version, err)
		}
		if err == nil {
			if _, err := e.list(t.Context()); err != nil {
				t.Error(err)
			}
		}
	}
}

func TestEngineAddress(t *testing.T) {
	for _, host := range []string{"ssh://anna@host", "tcp://host", "/run/docker.sock", "unix://", "npipe:////./pipe/docker_engine"} {
		if err := Run(t.Context(), Config{Engine: host}); err == nil || !strings.Contains(err.Error(), "DOCKER_HOST") {
			t.Errorf("%s: %v", host, err)
		}
	}
	if e, err := newEngine("tcp://127.0.0.1:2375"); err != nil || e.base != "http://127.0.0.1:2375" {
		t.Errorf("%+v, %v", e, err)
	}
}

// Run doesn't try again if it has no permission for the socket.
func TestNoPermission(t *testing.T) {
	if os.Geteuid() == 0 {
		t.Skip("root has all permissions")
	}
	dir := filepath.Join(t.TempDir(), "closed")
	if err := os.Mkdir(dir, 0); err != nil {
		t.Fatal(err)
	}
	err := Run(t.Context(), Config{Engine: "unix://" + dir + "/docker.sock", Host: func(context.Context) (string, error) { return "127.0.0.1", nil }})
	if err == nil || !strings.Contains(err.Error(), "members of the group docker") {
		t.Error(err)
	}
}

func TestContainerWithAHostAndATunnel(t *testing.T) {
	t.Parallel()
	h := start(t)
	c := shop("a", "1001")
	c.Labels = map[string]string{"grapevine.host": "shop.test", "grapevine.tunnel": "True", "grapevine.instance": "one"}
	h.docker.Run(c)
	h.announced("shop-a/one ")
	if got := h.agent.Instances()[0]; !slices.Equal(got.Hosts, []string{"shop.test"}) || got.Path != "/{**rest}" || !got.Tunnel {
		t.Errorf("got %+v", got)
	}
}

func TestContainerOfComposeRunIsIgnored(t *testing.T) {
	t.Parallel()
	h := start(t)
	once, service := shop("a", "1001"), shop("b", "1002")
	once.Labels["com.docker.compose.oneoff"], service.Labels["com.docker.compose.oneoff"] = "True", "False"
	once.Labels["grapevine.port"] = "logged if it is read"
	h.docker.Run(once)
	h.docker.Run(service)
	h.announced("shop/b http://10.0.0.1:1002")
	if h.stop(); h.log.Count("logged if it is read") > 0 {
		t.Error("its labels were read")
	}
}

func TestContainerInTheNetworkOfAnother(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.docker.Run(dockertest.Container{ID: "vpn", Name: "vpn", Ports: map[string][]string{"8080/tcp": {"0.0.0.0:1001"}, "81/tcp": {"0.0.0.0:1002"}}})
	h.docker.Run(dockertest.Container{ID: "a", Name: "shop", Mode: "container:vpn", Exposed: []string{"8080/tcp"}, Labels: map[string]string{"grapevine.path": "/shop"}})
	h.announced("shop/a http://10.0.0.1:1001")
	h.docker.Die("vpn")
	h.announced()
	h.docker.Restart("vpn")
	h.announced("shop/a http://10.0.0.1:1001")
}

// The signal that has stopped a container doesn't apply to its next run.
func TestLateEventsOfARestart(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.docker.Run(shop("a", "1001"))
	h.announced("shop/a http://10.0.0.1:1001")
	lease := h.agent.Instances()[0].Lease
	h.docker.Cycle("a")
	h.docker.Run(shop("b", "1002"))
	h.announced("shop/a http://10.0.0.1:1001", "shop/b http://10.0.0.1:1002")
	if got := h.agent.Instances()[0]; got.Lease != lease || got.Draining {
		t.Errorf("its announcement has changed: %+v", got)
	}
}
