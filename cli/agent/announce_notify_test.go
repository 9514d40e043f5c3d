package main

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"grapevine/announce/announcetest"
	"grapevine/internal/testing/sdtest"
	"grapevine/internal/testing/testutil"
)

// awaitNotify wraps a service whose third check passes, and returns when systemd has been notified.
func awaitNotify(t *testing.T, agent string) {
	t.Helper()
	var checks atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if checks.Add(1) < 3 {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	}))
	t.Cleanup(server.Close)
	systemd := sdtest.Start(t)
	startWrapped(t, []string{"NOTIFY_SOCKET=" + systemd.Path},
		"--addr", agent, "--route", "shop", "--path", "/", "--address", server.URL, "--wait-http", "/", "--notify", "--trial", "0")
	systemd.Await("READY=1")
	if checks.Load() < 3 {
		t.Error("ready before the check has passed")
	}
}

func TestWrapperNotifiesAfterTheAnnouncement(t *testing.T) {
	t.Parallel()
	agent := announcetest.Start(t)
	awaitNotify(t, agent.Addr())
	if len(agent.Instances()) != 1 {
		t.Error("ready before the announcement")
	}
}

func TestWrapperIsNotReadyWithoutAnAgent(t *testing.T) {
	testutil.Extended(t)
	t.Parallel()
	// A report to this socket would be logged as an error.
	w := startWrapped(t, []string{"NOTIFY_SOCKET=/nowhere"},
		"--addr", testutil.RefusingURL(), "--route", "shop", "--path", "/", "--address", testutil.RefusingURL(), "--notify")
	w.Log.Await(t, "no gateway has confirmed the announcement")
	if w.Log.Count("can't be reported") > 0 {
		t.Error("ready without an announcement")
	}
}

func TestWrapperMessages(t *testing.T) {
	t.Parallel()
	for _, row := range []struct{ socket, flags, script, want string }{
		{"", "--notify", "true", "the unit needs Type=notify"},
		{"/nowhere", "--notify", "echo socket ${NOTIFY_SOCKET-unset}", "socket unset"},
		{"/nowhere", "", "echo socket $NOTIFY_SOCKET", "socket /nowhere"},
		{"", "--wait-timeout 1ms", "exec sleep 600", "raise --wait-timeout"},
		{"", "--stop-timeout 7ms", "trap '' TERM; sleep 600 &", `raise --stop-timeout" after=7ms`},
		{"", "--stop-timeout 0s", "true", "not a duration above zero"},
	} {
		args := []string{"--addr", testutil.RefusingURL(), "--route", "shop", "--path", "/", "--address", testutil.RefusingURL(), "--wait-http", "/"}
		args = append(args, strings.Fields(row.flags)...)
		w := startWrapped(t, []string{"NOTIFY_SOCKET=" + row.socket}, append(args, "--", "sh", "-c", row.script)...)
		w.code()
		if !strings.Contains(w.Log.String(), row.want) {
			t.Errorf("%q: the output lacks %q", row.flags, row.want)
		}
	}
}
