package agent_test

import (
	"context"
	"net/http"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"grapevine/agent"
	"grapevine/internal/testing/testutil"
)

// gate is an output that blocks until it is opened, like a full pipe.
type gate struct {
	*testutil.Log
	open chan struct{}
}

func (g gate) Write(p []byte) (int, error) {
	<-g.open
	return g.Log.Write(p)
}

// If the output of the log blocks, requests and writes continue.
func TestBlockedLogDelaysNothing(t *testing.T) {
	c := config(t)
	c.ConfigFiles = []string{file(t, "gateway.yaml", "routes: {a: {path: /a, backends: [\""+backend(t, "a")+"\"]}}")}
	g := gate{new(testutil.Log), make(chan struct{})}
	release := sync.OnceFunc(func() { close(g.open) })
	ctx, stop := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- agent.Run(ctx, c, g) }()
	defer func() { release(); stop(); <-done }()

	api := client(t, "unix", filepath.Join(c.DataDir, "agent.sock"))
	api.Timeout = waitTimeout
	write := func(value string) bool {
		request, err := http.NewRequest("PUT", "http://agent/v1/kv/gateway/routes/b?wait=local", strings.NewReader(`{"path":"/b`+value+`","respond":{"status":200}}`))
		if err != nil {
			t.Fatal(err)
		}
		response, err := api.Do(request)
		if err != nil {
			return false
		}
		response.Body.Close()
		return response.StatusCode/100 == 2
	}
	for late := time.Now().Add(waitTimeout); !write("0"); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(late) {
			t.Fatal("the first write failed")
		}
	}
	for _, value := range []string{"1", "2", "3"} {
		if !write(value) { // each write logs a new table
			t.Fatal("a write failed while the log was blocked")
		}
	}
	if g.Log.String() != "" {
		t.Error("the log was written")
	}
	release()
	stop()
	if err := returned(t, done, g.Log); err != nil {
		t.Error(err)
	}
	done <- nil
	if text := g.Log.String(); strings.Count(text, "table is live") < 4 || !strings.Contains(text, "agent has stopped") {
		t.Errorf("the queued lines were not written:\n%s", text)
	}
}
