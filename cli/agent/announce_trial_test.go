package main

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"syscall"
	"testing"

	"grapevine/cli/internal/command"
	"grapevine/internal/testing/sdtest"
	"grapevine/internal/testing/testutil"
)

// shopInstance announces an instance of shop whose backend responds with a status.
func shopInstance(t *testing.T, p *process, id string, status int, env []string, flags ...string) *wrapped {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(status) }))
	t.Cleanup(server.Close)
	return startWrapped(t, env, append(flags, "--addr", "unix://"+p.socket, "--route", "shop", "--instance", id, "--path", "/shop", "--address", server.URL)...)
}

// startShop returns a node with a working instance of shop, and clients. With roundRobin, a failing instance soon has enough requests.
func startShop(t *testing.T) *process {
	p := startAgent(t, t.TempDir())
	p.put("clusters/shop", `{"loadBalancing":"roundRobin"}`)
	shopInstance(t, p, "old", http.StatusOK, nil)
	testutil.Eventually(t, "the old instance serves", func() bool { return p.ask(t.Context(), "POST", "/shop", "").status == http.StatusOK })
	done := make(chan struct{})
	go func() {
		defer close(done)
		for t.Context().Err() == nil {
			p.ask(t.Context(), "POST", "/shop", "")
		}
	}()
	t.Cleanup(func() { <-done })
	return p
}

func TestBadReleaseFailsItsTrial(t *testing.T) {
	t.Parallel()
	p, systemd := startShop(t), sdtest.Start(t)
	w := shopInstance(t, p, "new", http.StatusInternalServerError, []string{"NOTIFY_SOCKET=" + systemd.Path}, "--notify", "--trial", "2s", "--version", "1.2.0")
	if code := w.code(); code != command.ExitTrial {
		t.Fatalf("got the exit code %d, want %d", code, command.ExitTrial)
	}
	w.Log.Await(t, "requests have failed")
	testutil.Eventually(t, "only the old instance is announced", func() bool { return len(p.listed()) == 1 })
	p.awaitText("/v1/events", "instance.rejected", "instance shop/new on node", "version 1.2.0", "status 500")
	testutil.Eventually(t, "agent problems lists it", func() bool { return listsFailedTrial(p) })

	shopInstance(t, p, "fixed", http.StatusOK, []string{"NOTIFY_SOCKET=" + systemd.Path}, "--notify", "--trial", "1s")
	systemd.Await("READY=1")
	testutil.Eventually(t, "the problem ends", func() bool { return !listsFailedTrial(p) })
}

func listsFailedTrial(p *process) bool {
	_, stdout, _ := p.cli("problems")
	return strings.Contains(stdout, "has failed its trial")
}

func TestReadsThatAnInstanceFailsAreRepeatedOnlyDuringItsTrial(t *testing.T) {
	t.Parallel()
	p, systemd := startShop(t), sdtest.Start(t)
	failsSome := func(method string) bool {
		for range 40 { // the other client takes turns too
			if p.ask(t.Context(), method, "/shop", "").status != http.StatusOK {
				return true
			}
		}
		return false
	}
	before := shopInstance(t, p, "before", http.StatusInternalServerError, nil)
	testutil.Eventually(t, "without a trial, a GET fails", func() bool { return failsSome("GET") })
	before.signal(syscall.SIGTERM)
	before.code()

	shopInstance(t, p, "new", http.StatusInternalServerError, []string{"NOTIFY_SOCKET=" + systemd.Path}, "--notify", "--trial", "1h")
	testutil.Eventually(t, "POSTs fail, but no GET does", func() bool { return failsSome("POST") && !failsSome("GET") && failsSome("POST") })
}

func TestFailedTrialIsAProblemUntilAnInstancePassesAtAnyNode(t *testing.T) {
	testutil.Extended(t)
	t.Parallel()
	nodes := startCluster(t, 3)
	const trial, failure = "/v1/instances/shop/a/trial", `{"failed":"it answers 500"}`
	nodes[0].must("PUT", trial, failure)
	testutil.Eventually(t, "another node lists it", func() bool { return listsFailedTrial(nodes[2].process) })
	nodes[1].must("PUT", "/v1/instances/shop/b/trial", "{}")
	testutil.Eventually(t, "the problem ends", func() bool { return !listsFailedTrial(nodes[0].process) })
}

func TestInstancesWaitGivesTheVerdictAndWithdrawsNothing(t *testing.T) {
	t.Parallel()
	p := startShop(t)
	shopInstance(t, p, "new", http.StatusInternalServerError, nil)
	exit, _, stderr := p.cli("instances", "wait", "shop/new", "--for", "2s")
	if exit != command.ExitTrial {
		t.Errorf("got the exit code %d, want %d", exit, command.ExitTrial)
	}
	testutil.Contains(t, stderr, "shop/new: waiting for 2s of real requests", "shop/new has failed its trial")
	p.awaitText("/v1/events", "instance.rejected", "instance shop/new has failed its trial", "status 500")
	if listed := p.listed(); len(listed) != 2 {
		t.Errorf("got the instances %v, want both", listed)
	}
}
