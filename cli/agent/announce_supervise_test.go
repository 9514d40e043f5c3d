package main

import (
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"syscall"
	"testing"

	"grapevine/announce"
	"grapevine/internal/testing/porttest"
	"grapevine/internal/testing/testutil"
)

func TestAnnounceStopsTheServerOfAScript(t *testing.T) {
	testutil.Extended(t)
	t.Parallel()
	p, address := startAgent(t, t.TempDir()), porttest.Reserve(t)
	w := startWrapped(t, []string{serviceVariable + "=" + address}, "--addr", "unix://"+p.socket, "--route", "x", "--path", "/x",
		"--address", "http://"+address, "--wait-http", "/", "--", "sh", "-c", `"$0"; true`, os.Args[0])
	w.Await(t, "the instance is announced", func() bool { return len(p.listed()) == 1 })
	w.signal(syscall.SIGTERM)
	if code := w.code(); code != 143 {
		t.Errorf("exit code %d, want that of the script", code)
	}
	if said := w.Log.String(); !strings.Contains(said, "service got terminated") || strings.Contains(said, "already answers") {
		t.Error("want a signal for the server, and no warning about its port")
	}
}

func TestAnnounceReportsNoReadinessForAnotherProcess(t *testing.T) {
	t.Parallel()
	leftover := httptest.NewServer(http.NotFoundHandler())
	defer leftover.Close()
	_, port, _ := net.SplitHostPort(leftover.Listener.Addr().String())
	w := startWrapped(t, nil, "--addr", "unix:///missing.sock", "--route", "x", "--path", "/x", "--port", port, "--notify", "--", "true")
	if code := w.code(); code != 125 || !strings.Contains(w.Log.String(), "another process already listens") {
		t.Errorf("exit code %d after %s", code, w.Log)
	}
}

func TestAnnounceAgainAfterSIGQUIT(t *testing.T) {
	testutil.Extended(t)
	t.Parallel()
	p := startAgent(t, t.TempDir())
	server := httptest.NewServer(http.NotFoundHandler())
	defer server.Close()
	w := startWrapped(t, nil, "--addr", "unix://"+p.socket, "--route", "x", "--instance", "i", "--path", "/x", "--address", server.URL,
		"--drain", "1m", "--", "sh", "-c", "trap '' QUIT; echo trapped; exec sleep 600")
	servesAfter := func(text string) {
		w.Await(t, text, func() bool {
			return strings.Contains(w.Log.String(), text) && p.listed()[server.URL] == "x/i healthy"
		})
	}
	servesAfter("the port already answers")
	servesAfter("trapped")
	w.signal(syscall.SIGQUIT)
	servesAfter("announcing it again")
	w.signal(syscall.SIGTERM)
	w.code()
	if n := strings.Count(w.Log.String(), "msg=drained"); n != 2 {
		t.Errorf("%d drains, want one for each signal", n)
	}
}

func TestResumeKeepsTheDrainOfAnOperator(t *testing.T) {
	testutil.Extended(t)
	t.Parallel()
	const address, drain = "http://127.0.0.1:1", "/v1/instances/x/i/drain"
	p := startAgent(t, t.TempDir())
	a, err := announce.Start(t.Context(), announce.Config{Agent: "unix://" + p.socket, Route: "x", Instance: "i", Path: "/x", Address: address})
	if err != nil {
		t.Fatal(err)
	}
	defer a.Close()
	<-a.Ready()
	for _, first := range []bool{true, false} {
		if first {
			p.must("POST", drain, "")
		}
		_, err := a.Drain(t.Context())
		if !first {
			p.must("POST", drain, "")
		}
		if err := errors.Join(err, a.Resume(t.Context())); err != nil {
			t.Fatal(err)
		}
		if _, value, _ := p.api("GET", "/v1/kv/gateway/instances/x/i", ""); !strings.Contains(value, "draining") {
			t.Errorf("operator first: %v: the instance is %s, want draining", first, value)
		}
		p.must("DELETE", drain, "")
		testutil.Eventually(t, "the instance serves", func() bool { return p.listed()[address] == "x/i healthy" })
	}
}

func TestCrashOfACommandIsAnEvent(t *testing.T) {
	testutil.Extended(t)
	t.Parallel()
	p := startAgent(t, t.TempDir())
	w := startWrapped(t, nil, "--addr", "unix://"+p.socket, "--route", "x", "--instance", "i", "--path", "/x", "--address", "http://127.0.0.1:1",
		"--", "sh", "-c", "trap 'exit 3' USR1; echo trapped; while :; do sleep 0.1; done")
	w.Log.Await(t, "trapped")
	w.Log.Await(t, "msg=announced")
	w.signal(syscall.SIGUSR1)
	testutil.Eventually(t, "an event names the instance and its exit status", func() bool {
		_, said, _ := p.cli("events")
		return strings.Contains(said, "instance x/i on node") && strings.Contains(said, "exit status 3")
	})
}

func TestStopWithoutTheAgentFails(t *testing.T) {
	t.Parallel()
	p := startAgent(t, t.TempDir())
	w, _ := service(t, p, "--drain", "50ms")
	w.Log.Await(t, "msg=announced")
	p.stop()
	w.signal(syscall.SIGTERM)
	if code := w.code(); code != 125 {
		t.Errorf("exit code %d, want 125", code)
	}
	testutil.Contains(t, w.Log.String(), "without a drain")
}
