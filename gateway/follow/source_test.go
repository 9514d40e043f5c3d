package follow_test

import (
	"bytes"
	"context"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"grapevine/gateway"
	"grapevine/gateway/follow"
	"grapevine/internal/base/sse"
	"grapevine/kv"
)

var _ gateway.Source = (*follow.Source)(nil)

// A source provides the state when it is complete, and each revision when its last event has arrived.
func TestSourceProvidesAgentState(t *testing.T) {
	agent := startAgent(t, state("1.4", here,
		put("gateway/routes/a", "1.2", `{"n":1}`), put("gateway/routes/b", "1.4", `"x"`), instance("1", 1, ""),
		put("gateway", "1.1", "1"), // has the prefix, but gateways don't read it
		"event: put\ndata: {\"key\":\"gateway/nodes/n1\",\"value\":{},\"modRev\":\"0.1\",\"owner\":{\"node\":\"n1\"}}\n\n"))
	s := run(t, follow.Options{Agent: agent.URL})
	s.untilAt("1.4")
	if got := keys(s.View()); got != `instances/shop/1={"path":"/shop/{**r}","address":"http://127.0.0.1:91"} routes/a={"n":1} routes/b="x"` {
		t.Errorf("the view has %s", got)
	}
	agent.more <- put("gateway/routes/c", "1.5", "1")
	agent.more <- "event: novelty\nid: 1.9\ndata: ?\n\n: alive\n\n"
	agent.more <- last("1.5", gone("gateway/routes/a"))
	s.untilAt("1.5")
	// The status refers to the state, which arrived before.
	if status := s.Status(); !status.Following || status.Heard.IsZero() || status.Err != nil {
		t.Errorf("status %+v", status)
	}
	if got := keys(s.View()); strings.Contains(got, "routes/a") || !strings.Contains(got, "routes/c=1") {
		t.Errorf("after the next revision the view has %s", got)
	}
	agent.more <- last("1.5", instance("1", 2, `,"draining":true`))
	s.until("the drain", func(v kv.View) bool {
		e, _ := v.Get("gateway/instances/shop/1")
		return e.Own.Draining && e.Own.Mark == kv.OwnerMark{Incarnation: 1, Seq: 2} && e.Own.Owner == "n1"
	})
	agent.more <- last("1.5", gone("gateway/instances/shop/1"))
	s.until("its end", func(v kv.View) bool { return v.LenOwned() == 0 })
	agent.more <- "id: 1.9\nevent: sync\ndata: {\"rev\":\"1.9\"}\n\n"
	s.untilAt("1.9")
}

// Whatever an agent sends, the last complete state is served, and the next stream is followed.
func TestInvalidStreamKeepsLastState(t *testing.T) {
	good := state("1.4", here, put("gateway/routes/a", "1.4", "1"), instance("1", 1, ""))
	next := state("1.6", here, put("gateway/routes/b", "1.6", "1"))
	begun := strings.TrimSuffix(good, "id: 1.4\nevent: sync\ndata: {\"rev\":\"1.4\"}\n\n")
	for name, fault := range map[string]string{
		"nothing":                               "",
		"a refusal":                             "refuse",
		"half a state":                          state("1.5", here)[:60],
		"half a line":                           good + "id: 1.5\nevent: put\ndata: {\"key\":\"gateway/rou",
		"half a revision":                       good + put("gateway/routes/c", "1.5", "1"),
		"no blank line":                         good + strings.TrimSuffix(last("1.5", gone("gateway/routes/a")), "\n"),
		"garbage":                               good + "\x00\xff\n\nevent: put\ndata: }{\n\n",
		"another protocol":                      "HTTP is not this\n\n",
		"a change before the state":             put("gateway/routes/c", "1.5", "1") + good,
		"a sync before the state":               "event: sync\ndata: {\"rev\":\"1.5\"}\n\n",
		"two states":                            good + state("1.5", here),
		"a state without a revision":            state("", here),
		"a revision without an epoch":           state("5", here),
		"a state without an epoch id":           state("1.5", ""),
		"a state that ends at another revision": begun + "event: sync\ndata: {\"rev\":\"1.5\"}\n\n",
		"a delete in a state":                   begun + gone("gateway/routes/a") + "event: sync\ndata: {\"rev\":\"1.4\"}\n\n",
		"compacted":                             good + "event: reset\ndata: {\"oldest\":\"1.9\"}\n\n",
		"an end":                                good + "event: end\ndata: {\"reason\":\"the agent is stopping\"}\n\n",
		"a bad end":                             good + "event: end\ndata: [\n\n",
		"a bad key":                             good + last("1.5", put("gateway/../x", "1.5", "1")),
		"no value":                              good + last("1.5", "event: put\ndata: {\"key\":\"gateway/routes/c\",\"modRev\":\"1.5\"}\n\n"),
		"an unknown encoding":                   good + last("1.5", "event: put\ndata: {\"key\":\"gateway/routes/c\",\"modRev\":\"1.5\",\"value\":\"\",\"encoding\":\"x\"}\n\n"),
		"no owner":                              good + last("1.5", put("gateway/instances/shop/2", "0.9", "{}")),
		"a route with an owner":                 good + last("1.5", strings.ReplaceAll(instance("2", 2, ""), "instances/shop", "routes")),
		"an older revision":                     good + last("1.3", gone("gateway/routes/a")),
		"a bad id":                              good + last("x", gone("gateway/routes/a")),
		"an oversized event":                    good + "event: put\ndata: {\"key\":\"" + strings.Repeat("x", sse.MaxEvent) + "\"}\n\n",
		"many oversized lines":                  good + "event: put\n" + strings.Repeat("data: "+strings.Repeat("x", 1000)+"\n", sse.MaxEvent/1000+1) + "\n",
		"an oversized value":                    good + last("1.5", put("gateway/routes/c", "1.5", `"`+strings.Repeat("x", kv.MaxValueBytes)+`"`)),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			agent := startAgent(t, good, fault, next)
			s := run(t, follow.Options{Agent: agent.URL})
			seen := ""
			s.until("the next state", func(v kv.View) bool {
				switch got := keys(v); {
				case v.Rev().String() == "1.6":
					return true
				case got == "" && seen == "":
				default:
					if seen = got; !strings.Contains(got, "routes/a=1") || !strings.Contains(got, "instances/shop/1") || v.Rev().String() != "1.4" {
						t.Errorf("at revision %s the view has %s", v.Rev(), got)
					}
				}
				return false
			})
			if got := keys(s.View()); got != "routes/b=1" {
				t.Errorf("at the end the view has %s", got)
			}
			if n := agent.requests(); n != 3 {
				t.Errorf("%d requests to the agent; want 3", n)
			}
		})
	}
}

// The last state is served after a restart, with orphaned instances until the agent is reached.
func TestStateIsServedAfterRestart(t *testing.T) {
	path := filepath.Join(t.TempDir(), "kv.db")
	open := func() *kv.Store {
		store, err := kv.Open(kv.Options{Path: path})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { store.Close() })
		return store
	}
	agent := startAgent(t, state("1.4", here, put("gateway/routes/a", "1.4", "1"), put("gateway/routes/b", "1.4", "1"), instance("1", 1, "")))
	store := open()
	s := run(t, follow.Options{Agent: agent.URL, Store: store})
	if s.Waiting() == "" && s.View().Rev().IsZero() {
		t.Error("the source is ready without a state")
	}
	s.untilAt("1.4")
	agent.more <- put("gateway/routes/c", "1.5", "1") + last("1.5", gone("gateway/routes/a"))
	s.untilAt("1.5")
	before := keys(s.View())
	s.stop()
	store.Close()

	store = open()
	nobody := httptest.NewServer(http.NotFoundHandler())
	nobody.Close()
	s = run(t, follow.Options{Agent: nobody.URL, Store: store})
	if got := keys(s.View()); got != before || s.View().Rev().String() != "1.5" || s.Waiting() != "" {
		t.Errorf("after a restart the view has %s at %s (%s); want %s", got, s.View().Rev(), s.Waiting(), before)
	}
	if e, _ := s.View().Get("gateway/instances/shop/1"); e.Own == nil || !e.Own.Orphaned {
		t.Errorf("the instance is %+v; want an orphaned one", e.Own)
	}
	s.stop()
	s = run(t, follow.Options{Agent: agent.URL, Store: store})
	s.untilAt("1.4")
	if e, _ := s.View().Get("gateway/instances/shop/1"); e.Own.Orphaned {
		t.Error("the instance is orphaned although the agent has confirmed it")
	}
	s.stop()
	if err := store.SetLocal("follow/keys/gateway/routes/a", []byte("}")); err != nil {
		t.Fatal(err)
	}
	if _, err := follow.New(follow.Options{Agent: agent.URL, Store: store}); err == nil || !strings.Contains(err.Error(), "follow/keys/gateway/routes/a") {
		t.Errorf("with an unreadable saved state, New returns %v", err)
	}
}

// A gateway changes to another cluster with the same revisions but different values.
func TestGatewayChangesCluster(t *testing.T) {
	backend := func(says string) string {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, says) }))
		t.Cleanup(server.Close)
		return `{"path":"/{**r}","backends":["` + server.URL + `"]}`
	}
	one, other := backend("one"), backend("other")
	agent := startAgent(t, state("1.4", here, put("gateway/routes/a", "1.4", one))+hold, state("1.4", elsewhere, put("gateway/routes/a", "1.4", other)))
	store, err := kv.Open(kv.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	s, err := follow.New(follow.Options{Agent: agent.URL})
	if err != nil {
		t.Fatal(err)
	}
	g := gateway.New(gateway.Options{Source: s, Keeper: store, Waiting: s.Waiting})
	if err := g.Load(); err != nil {
		t.Fatal(err)
	}
	defer g.Close()
	if ready, why := g.Ready(); ready || !strings.Contains(why, "no state received") {
		t.Errorf("ready is %v, %q before the agent has sent its state", ready, why)
	}
	run := runIt(t, s)
	run.untilAt("1.4")
	ctx, stop := context.WithCancel(t.Context())
	var group sync.WaitGroup
	defer group.Wait()
	defer stop()
	group.Go(func() { g.Run(ctx) })
	await(t, g, "one")
	agent.cut <- struct{}{}
	await(t, g, "other")
}

// await waits until a gateway responds as expected.
func await(t *testing.T, g *gateway.Gateway, want string) {
	t.Helper()
	for timeout := time.After(waitTimeout); ; {
		w := httptest.NewRecorder()
		g.ServeHTTP(w, httptest.NewRequest("GET", "/x", nil))
		if w.Body.String() == want {
			return
		}
		select {
		case <-timeout:
			t.Fatalf("the gateway responds with %q; want %q", w.Body, want)
		case <-time.After(10 * time.Millisecond):
		}
	}
}

// The loss and the return of the agent are each logged once, regardless of the number of attempts.
func TestLogsAnOutageOnce(t *testing.T) {
	var log bytes.Buffer
	good := state("1.4", here, put("gateway/routes/a", "1.4", "1"))
	agent := startAgent(t, good, "refuse", "refuse", "refuse", state("1.5", here))
	s := run(t, follow.Options{Agent: agent.URL, Logger: slog.New(slog.NewTextHandler(&log, nil))})
	s.untilAt("1.5")
	s.stop()
	if text := log.String(); strings.Count(text, "\n") != 3 || strings.Count(text, "lost the agent") != 1 || strings.Count(text, "following an agent") != 2 {
		t.Errorf("the log is\n%s", text)
	}
}

// The agent's own remedy is a token, for which a Source has no option.
func TestNamesTheSocketIfTheAgentAsksForAToken(t *testing.T) {
	var log bytes.Buffer
	agent := startAgent(t, "unauthorized", state("1.5", here))
	s := run(t, follow.Options{Agent: agent.URL, Logger: slog.New(slog.NewTextHandler(&log, nil))})
	s.untilAt("1.5")
	s.stop()
	if text := log.String(); !strings.Contains(text, "of the agent's socket") {
		t.Errorf("the log is\n%s", text)
	}
}

func TestRefusesAddresses(t *testing.T) {
	for address, want := range map[string]string{
		"h":          "not like",
		"unix://":    "not like",
		"http://h/x": "not like",
	} {
		if _, err := follow.New(follow.Options{Agent: address}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", address, err, want)
		}
	}
	t.Setenv("AGENT_ADDR", "ftp://h")
	if _, err := follow.New(follow.Options{}); err == nil || !strings.Contains(err.Error(), "AGENT_ADDR") {
		t.Errorf("with an invalid AGENT_ADDR, New returns %v", err)
	}
}
