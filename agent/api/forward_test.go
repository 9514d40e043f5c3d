package api_test

import (
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"slices"
	"strings"
	"testing"

	"grapevine/agent/api"
	"grapevine/agent/membership"
	"grapevine/agent/operation"
)

// through forwards requests to another node's API over real connections, and records their queries.
func through(t *testing.T, n *node, passed *[]string) http.Handler {
	t.Helper()
	peers := n.api.Handler(operation.Peers)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		*passed = append(*passed, r.URL.RawQuery)
		peers.ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close)
	target, err := url.Parse(server.URL)
	if err != nil {
		t.Fatal(err)
	}
	transport := &http.Transport{DisableKeepAlives: true}
	return &httputil.ReverseProxy{
		Rewrite:   func(r *httputil.ProxyRequest) { r.SetURL(target) },
		Transport: transport, FlushInterval: -1, ErrorHandler: membership.RefuseAsked, ErrorLog: log.New(io.Discard, "", 0),
	}
}

// twoNodes returns the APIs of edge-1 and edge-2. The first one can forward requests to the second.
func twoNodes(t *testing.T) (first, second *node, passed *[]string) {
	t.Helper()
	passed = new([]string)
	second = startNode(t, func(s *setup) {
		cluster := newTrio()
		cluster.in(s)
		cluster.members[0].Self, cluster.members[1].Self = false, true
		s.Node = func() api.Node { return api.Node{ID: "01b", Name: "edge-2", Listeners: map[string]string{}} }
	})
	cluster := newTrio()
	cluster.others = map[string]http.Handler{"01b": through(t, second, passed)}
	return startNode(t, cluster.in), second, passed
}

func TestRequestIsForwarded(t *testing.T) {
	first, second, passed := twoNodes(t)
	for _, node := range []string{"edge-2", "01b"} {
		if s := want[api.Status](t, first.tcp.do("GET", "/v1/status?node="+node, ""), 200); s.Name != "edge-2" {
			t.Errorf("node=%s: %s responded", node, s.Name)
		}
	}
	for _, node := range []string{"edge-1", "01a"} {
		if s := want[api.Status](t, first.tcp.do("GET", "/v1/status?node="+node, ""), 200); s.Name != "edge-1" {
			t.Errorf("node=%s: %s responded", node, s.Name)
		}
	}

	// The request and the response are forwarded completely.
	r := first.tcp.do("PUT", "/v1/kv/app/x?node=edge-2&message=why+not", `{"a":1}`)
	w := want[api.Written](t, r, 201)
	if r.header.Get("ETag") != `"1.1"` || w.Rev != "1.1" || second.store.View().Len() != 1 || first.store.View().Len() != 0 {
		t.Errorf("put returned %+v", r)
	}
	e := want[api.Envelope](t, first.tcp.do("GET", "/v1/kv/app/x?detail&node=edge-2", ""), 200)
	if e.By != "tcp:127.0.0.1" || e.Reason != "why not" {
		t.Errorf("the author is %q, the reason %q", e.By, e.Reason)
	}
	problem(t, first.tcp.do("PUT", "/v1/kv/app/x?node=edge-2", "2", `If-Match: "1.7"`), 412, "conflict")
	problem(t, first.tcp.do("GET", "/v1/kv/app/x?node=edge-1", ""), 404, "not_found")
	if want := []string{"", "", "message=why+not", "detail=", ""}; !slices.Equal(*passed, want) {
		t.Errorf("forwarded %q, want %q", *passed, want)
	}
	if ids := r.header.Values("X-Correlation-ID"); len(ids) != 1 || len(r.header.Values("X-Content-Type-Options")) != 1 {
		t.Errorf("headers %v", r.header)
	}
}

// A watch of another node is streamed, and is interrupted when this node stops, so that it does not delay the
// shutdown.
func TestWatchOfAnotherNode(t *testing.T) {
	first, second, _ := twoNodes(t)
	response := first.tcp.open("GET", "/v1/watch?node=edge-2", "")
	defer response.Body.Close()
	second.socket.do("PUT", "/v1/kv/app/x", "1")
	read := make([]byte, 4096)
	seen := ""
	for !strings.Contains(seen, "event: put") {
		n, err := response.Body.Read(read)
		if seen += string(read[:n]); err != nil {
			t.Fatalf("%v after %s", err, seen)
		}
	}
	first.api.Close()
	if _, err := io.Copy(io.Discard, response.Body); err == nil {
		t.Error("the interrupted stream looks complete")
	}
}

func TestForwardingFails(t *testing.T) {
	first, second, _ := twoNodes(t)
	for _, c := range []struct {
		node   string
		status int
		code   string
		detail string
	}{
		{"edge-9", 404, "not_found", `node "edge-9": does not exist; known: edge-1, edge-2, edge-3`},
		{"", 404, "not_found", `node "": does not exist`},
		{"edge-3", 502, "node_unreachable", `node "01c": can't be reached: context deadline exceeded`},
	} {
		p := problem(t, first.tcp.do("PUT", "/v1/kv/app/x?node="+c.node, "1"), c.status, c.code)
		if !strings.HasPrefix(p.Detail, c.detail) || !p.NothingWritten {
			t.Errorf("%+v, want %s", p, c.detail)
		}
	}
	problem(t, first.tcp.do("GET", "/v1/status?node=edge-2&node=edge-1", ""), 400, "bad_request")
	problem(t, first.tcp.do("GET", "/alive?node=edge-2", ""), 400, "bad_request")
	large := `"` + strings.Repeat("a", 300<<10) + `"`
	problem(t, first.tcp.do("PUT", "/v1/kv/app/x?node=edge-2", large), 413, "too_large")
	if second.store.View().Len() != 0 {
		t.Error("something was written")
	}
}

// A forwarded request is not forwarded again, so it can't go back and forth between two nodes.
func TestRequestIsForwardedOnlyOnce(t *testing.T) {
	n := startNode(t, newTrio().in)
	peers := n.api.Handler(operation.Peers)
	for query, status := range map[string]int{"node=edge-2": 508, "node=edge-1": 200, "": 200, "node=nobody": 404} {
		w := httptest.NewRecorder()
		peers.ServeHTTP(w, httptest.NewRequest("GET", "/v1/status?"+query, nil))
		if w.Code != status {
			t.Errorf("%q: %d %s, want %d", query, w.Code, w.Body, status)
		}
	}
}

// The user name that a client on TCP sends is stored and marked as unverified. On the socket it is ignored,
// because the kernel reports the user.
func TestAuthorOnTCPIsMarked(t *testing.T) {
	n := startNode(t)
	socket := want[api.Written](t, n.socket.do("PUT", "/v1/kv/app/socket", "1", operation.UserHeader+": eve"), 201)
	for name, by := range map[string]string{
		"anna": "tcp:127.0.0.1 (unverified: anna)", `CORP\anna`: `tcp:127.0.0.1 (unverified: CORP\anna)`, "": "tcp:127.0.0.1",
		"anna) root (": "tcp:127.0.0.1", strings.Repeat("a", 65): "tcp:127.0.0.1",
	} {
		n.tcp.do("PUT", "/v1/kv/app/x", `"`+strings.Repeat("x", len(name))+`"`, operation.UserHeader+": "+name)
		if e := want[api.Envelope](t, n.tcp.do("GET", "/v1/kv/app/x?detail", ""), 200); e.By != by {
			t.Errorf("%q: by %q; want %q", name, e.By, by)
		}
	}
	if e := want[api.Envelope](t, n.tcp.do("GET", "/v1/kv/"+socket.Key+"?detail", ""), 200); strings.Contains(e.By, "eve") || strings.HasPrefix(e.By, "tcp:") {
		t.Errorf("on the socket by %q", e.By)
	}
}

// The author of a forwarded request is accepted only from another node.
func TestAuthorOfAnotherNode(t *testing.T) {
	cluster := newTrio()
	n := startNode(t, cluster.in)
	r := httptest.NewRequest("PUT", "/v1/kv/app/x", strings.NewReader("1"))
	r.Header.Set(operation.AuthorHeader, "ada")
	n.api.Handler(operation.Peers).ServeHTTP(httptest.NewRecorder(), r)
	n.socket.do("PUT", "/v1/kv/app/y", "1", operation.AuthorHeader+": eve")
	n.tcp.do("PUT", "/v1/kv/app/z", "1", operation.AuthorHeader+": eve")
	r = httptest.NewRequest("POST", "/v1/tokens", strings.NewReader("{}"))
	r.Header.Set(operation.AuthorHeader, "ada")
	n.api.Handler(operation.Peers).ServeHTTP(httptest.NewRecorder(), r)
	if cluster.asker != "ada" {
		t.Errorf("the token was requested by %q", cluster.asker)
	}
	n.socket.do("POST", "/v1/tokens", "{}", operation.AuthorHeader+": eve")
	if cluster.asker == "" || cluster.asker == "eve" {
		t.Errorf("the token was requested by %q", cluster.asker)
	}
	for entry := range n.store.View().Under("app") {
		if by := entry.By; (by == "ada") != (entry.Key == "app/x") || by == "eve" {
			t.Errorf("%s by %q", entry.Key, by)
		}
	}
}

// If a response is lost, the problem says whether the request may have been executed.
func TestRefuseAsked(t *testing.T) {
	for _, c := range []struct {
		method string
		err    error
		status int
		code   string
		known  bool
	}{
		{"GET", io.ErrUnexpectedEOF, 502, "node_unreachable", true},
		{"HEAD", io.ErrUnexpectedEOF, 502, "node_unreachable", true},
		{"PUT", io.ErrUnexpectedEOF, 504, "unknown_outcome", false},
		{"DELETE", errors.New("reset"), 504, "unknown_outcome", false},
		{"PUT", fmt.Errorf("gv-peer/1: %w", &net.OpError{Op: "dial", Err: io.EOF}), 502, "node_unreachable", true},
		{"PUT", &net.OpError{Op: "read", Err: io.EOF}, 504, "unknown_outcome", false},
		{"PUT", &membership.UnreachableError{Node: "edge-2", Err: io.EOF}, 502, "node_unreachable", true},
	} {
		w := httptest.NewRecorder()
		membership.RefuseAsked(w, httptest.NewRequest(c.method, "/v1/kv/app/x", nil), c.err)
		p := problem(t, reply{w.Code, w.Header(), w.Body.String()}, c.status, c.code)
		if p.NothingWritten != c.known || p.Detail == "" {
			t.Errorf("%s after %v: %+v", c.method, c.err, p)
		}
	}
}
