package agenttest_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"grapevine/agent/operation"
	"grapevine/gateway/auth/jwtauth/jwttest"
	"grapevine/internal/base/outbound"
	"grapevine/internal/testing/memnet"
	"grapevine/kv"
)

// seedOrigin is the backend, the token issuer and the ACME server of a run. Each response of the backend has a higher
// number than the last, and may be cached.
type seedOrigin struct {
	*jwttest.Issuer
	responses atomic.Int64
	authority *seedAuthority
}

// startOrigin starts the origin on a network in memory, which has no faults. Until the test ends, all gateways of the process
// use that network.
func startOrigin(t *testing.T) *seedOrigin {
	o := &seedOrigin{Issuer: jwttest.New(""), authority: newSeedAuthority(t)}
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasPrefix(r.URL.Path, "/acme/") {
			o.authority.serve(w, r)
			return
		}
		if !strings.HasPrefix(r.URL.Path, "/cached/") {
			o.ServeHTTP(w, r)
			return
		}
		w.Header()["Date"] = nil // a node with a wrong clock would take the response for old
		w.Header().Set("Cache-Control", "max-age=86400")
		fmt.Fprint(w, o.responses.Add(1))
	})}
	host := memnet.New(1).Host("127.0.0.1")
	listener, err := host.Listen(8000)
	if err != nil {
		t.Fatal(err)
	}
	o.URL = "http://" + listener.Addr().String()
	dial := func(ctx context.Context, _, address string) (net.Conn, error) { return host.Dial(ctx, address) }
	outbound.Simulated.Store(&dial)
	server.SetKeepAlivesEnabled(false)
	go server.Serve(listener)
	t.Cleanup(func() {
		outbound.Simulated.Store(nil)
		server.Close()
	})
	return o
}

// get sends a request to the node's gateway. token may be empty.
func (n *seedNode) get(path, token string) *httptest.ResponseRecorder {
	w, request := httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, path, nil)
	if token != "" {
		request.Header.Set("Authorization", "Bearer "+token)
	}
	n.Gateway.ServeHTTP(w, request)
	return w
}

func (n *seedNode) served() kv.Rev { return n.Gateway.Table().Rev() }

// adminClient calls the API of one start of a node.
type adminClient struct {
	handler http.Handler
	ctx     context.Context
	cancel  context.CancelFunc
	calls   sync.WaitGroup
}

func newAdminClient(handler http.Handler) *adminClient {
	ctx, cancel := context.WithCancel(context.Background())
	return &adminClient{handler: handler, ctx: ctx, cancel: cancel}
}

// close ends the calls in progress.
func (c *adminClient) close() {
	if c != nil {
		c.cancel()
		c.calls.Wait()
	}
}

// adminResponse has the fields of all responses that the properties need.
type adminResponse struct {
	status         int
	Rev            string
	Applied        operation.Applied
	Code, Detail   string
	NothingWritten bool
}

func (a adminResponse) acknowledged() bool { return a.status/100 == 2 }

// complete reports whether the command has succeeded, including its wait.
func (a adminResponse) complete() bool { return a.acknowledged() && a.status != http.StatusAccepted }

func (a adminResponse) String() string {
	if !a.acknowledged() {
		return fmt.Sprintf("%d %s: %s", a.status, a.Code, a.Detail)
	}
	return fmt.Sprintf("%d, revision %q, %d of %d nodes, missing %v", a.status, a.Rev, a.Applied.Nodes, a.Applied.Of, a.Applied.Missing)
}

// call sends a request to a node's API in the background. The main goroutine then runs handle.
func (r *seedRun) call(n *seedNode, method, target string, body any, handle func(adminResponse)) {
	data, err := json.Marshal(body)
	if err != nil {
		r.t.Fatal(err)
	}
	c, name := n.admin, fmt.Sprintf("%s: %s %s", n, method, target)
	r.note("%s %.60s (%d bytes)", name, data, len(data))
	r.calls++
	c.calls.Add(1)
	go func() {
		w, request := httptest.NewRecorder(), httptest.NewRequestWithContext(c.ctx, method, target, bytes.NewReader(data))
		request.Header.Set("Content-Type", "application/json")
		c.handler.ServeHTTP(w, request)
		c.calls.Done()
		response := adminResponse{status: w.Code}
		if err := json.Unmarshal(w.Body.Bytes(), &response); err != nil {
			response = adminResponse{Detail: err.Error()}
		}
		r.results <- func() {
			r.note("    %s: %s", name, response)
			handle(response)
		}
	}()
}
