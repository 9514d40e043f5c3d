package kube

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"grapevine/gateway/certs/certstest"
	"grapevine/internal/base/sleep"
	"grapevine/internal/testing/testutil"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

type thing struct {
	Metadata struct{ Name string }
	Count    int
}

// recorder is a store that records its calls.
type recorder struct{ calls []string }

func (r *recorder) new() Store[thing] { r.calls = append(r.calls, "new"); return r }
func (r *recorder) Publish()          { r.calls = append(r.calls, "publish") }
func (r *recorder) Delete(t *thing)   { r.calls = append(r.calls, "-"+t.Metadata.Name) }
func (r *recorder) Put(t *thing) error {
	if t.Metadata.Name == "excess" {
		return errors.New("the store is full")
	}
	r.calls = append(r.calls, "+"+t.Metadata.Name)
	return nil
}

// pipes is a listener that works in fake time.
type pipes chan net.Conn

func (p pipes) Addr() net.Addr { return &net.TCPAddr{} }
func (p pipes) Close() error   { close(p); return nil }
func (p pipes) Accept() (net.Conn, error) {
	if conn, ok := <-p; ok {
		return conn, nil
	}
	return nil, net.ErrClosed
}

func (p pipes) client(t *testing.T, cl cluster) *Client {
	c, err := newClient(cl, user{}, "")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	c.dial = func(context.Context, string, string) (net.Conn, error) {
		near, far := net.Pipe()
		p <- far
		return near, nil
	}
	return c
}

func serveInBubble(t *testing.T, handler http.HandlerFunc) *Client {
	listener, server := make(pipes, 1), &http.Server{Handler: handler}
	go server.Serve(listener)
	t.Cleanup(func() { server.Close() })
	return listener.client(t, cluster{Server: "http://127.0.0.1"})
}

var things = Collection{APIVersion: "example.org/v1", Resource: "things", Namespace: "shop", LabelSelector: "a=b"}

func page(version, next string, names ...string) string {
	for i, name := range names {
		names[i] = fmt.Sprintf(`{"metadata":{"name":%q}}`, name)
	}
	return fmt.Sprintf(`{"kind":"ThingList","items":[%s],"metadata":{"resourceVersion":%q,"continue":%q}}`, strings.Join(names, ","), version, next)
}

func change(kind, name, version string) string {
	return fmt.Sprintf(`{"type":%q,"object":{"metadata":{"name":%q,"resourceVersion":%q}}}`+"\n", kind, name, version)
}

// exchange is an expected request and its response.
type exchange struct {
	request string // list, list TOKEN or watch VERSION
	status  int    // 0: 200
	body    string
	hold    time.Duration // before the response ends
	abort   bool          // it ends with the connection
}

func describeRequest(r *http.Request) string {
	q := r.URL.Query()
	switch {
	case r.URL.Path != "/apis/example.org/v1/namespaces/shop/things" || q.Get("labelSelector") != "a=b":
	case q.Get("watch") == "true" && q.Get("allowWatchBookmarks") == "true" && q.Get("timeoutSeconds") == "60":
		return "watch " + q.Get("resourceVersion")
	case q.Get("limit") == "500" && !q.Has("resourceVersion"):
		return strings.TrimSpace("list " + q.Get("continue"))
	}
	return r.URL.String()
}

func TestFollow(t *testing.T) {
	const gone = `{"type":"ERROR","object":{"kind":"Status","code":410,"message":"too old"}}`
	list := exchange{request: "list", body: page("1", "", "a")}
	watching := func(body string) []exchange { return []exchange{list, {request: "watch 1", body: body}} }
	listing := func(body string) []exchange { return []exchange{{request: "list", body: body}} }
	padding := strings.Repeat("x", maxObject)
	large := `{"type":"ADDED","object":{"pad":"` + padding[:maxObject*2/3] + `","metadata":{"name":"b","resourceVersion":"2"}}}`
	for _, c := range []struct {
		name       string
		script     []exchange // later requests get 503
		calls, err string
	}{
		{"pages", []exchange{{request: "list", body: page("1", "x", "a")}, {request: "list x", body: page("1", "y")}, {request: "list y", body: page("1", "", "b")}, {request: "watch 1", hold: watchTime}}, "new +a +b publish", "503"},
		{"changes and a bookmark", append(watching(change("ADDED", "b", "2")+change("MODIFIED", "a", "3")+change("DELETED", "b", "4")+change("BOOKMARK", "", "9")), exchange{request: "watch 9", status: 500}), "new +a publish +b +a -b", "500"},
		{"410 as an event", append(watching(gone), exchange{request: "list", body: page("7", "", "b")}, exchange{request: "watch 7", hold: watchTime}), "new +a publish new +b publish", "503"},
		{"410 as a status", append(watching(change("ADDED", "b", "2")), exchange{request: "watch 2", status: 410}, exchange{request: "list", status: 500}), "new +a publish +b new", "500"},
		{"410 for a new list", []exchange{list, {request: "watch 1", status: 410}}, "new +a", "410 Gone"},
		{"410 for a page", []exchange{{request: "list", body: page("1", "x", "a")}, {request: "list x", status: 410}}, "new +a", "listing things at http://127.0.0.1: 410 Gone"},
		{"another error event", watching(`{"type":"ERROR","object":{"code":504,"message":"slow\n\u001b[2J"}}`), "new +a publish", `504 Gateway Timeout: slow \x1b[2J`},
		{"watch denied", []exchange{list, {request: "watch 1", status: 403}}, "new +a", "watching things"},
		{"idle connection cut", []exchange{list, {request: "watch 1", hold: 20 * time.Second, abort: true}, {request: "watch 1", status: 500}}, "new +a publish", "500"},
		{"cut within a later event", []exchange{list, {request: "watch 1", body: change("ADDED", "b", "2") + `{"ty`, abort: true}, {request: "watch 2", status: 500}}, "new +a publish +b", "500"},
		{"cut within the first event", []exchange{list, {request: "watch 1", body: `{"ty`, hold: 20 * time.Second}}, "new +a publish", "the first event is incomplete"},
		{"watch ends at once", watching(""), "new +a publish", "ended at once"},
		{"silent watch", []exchange{list, {request: "watch 1", hold: time.Hour}}, "new +a publish", "not complete after 1m30s"},
		{"silent list", []exchange{{request: "list", body: `{"items":[`, hold: time.Hour}}, "new", "not complete after 1m0s"},
		{"malformed event", watching(change("ADDED", "b", "2") + "<html>"), "new +a publish +b", "event: invalid character"},
		{"event without an object", watching(`{"type":"DELETED"}`), "new +a publish", "no object"},
		{"event of the wrong shape", watching(`{"type":"ADDED","object":{"count":"x","metadata":{"resourceVersion":"2"}}}`), "new +a publish", "cannot unmarshal"},
		{"unknown event", watching(change("SYNC", "b", "2")), "new +a publish", `unknown type "SYNC"`},
		{"large events", watching(large + large), "new +a publish +b +b", "503"},
		{"huge event", watching(change("ADDED", padding, "2")), "new +a publish", "limit of 8 MiB"},
		{"huge item", listing(page("1", "", padding)), "new", "limit of 8 MiB"},
		{"store full in a list", listing(page("1", "", "excess")), "new", "store is full"},
		{"store full in a watch", watching(change("ADDED", "excess", "2")), "new +a publish", "store is full"},
		{"null items", []exchange{{request: "list", body: `{"metadata":{"resourceVersion":"1"},"items":null}`}, {request: "watch 1", hold: watchTime}}, "new publish", "503"},
		{"truncated list", listing(`{"metadata":{"resourceVersion":"1"},"items":[{}`), "new +", ": unexpected "}, // "EOF", or from Go 1.27 "end of JSON input"
		{"no items", listing(`{"metadata":{"resourceVersion":"1"}}`), "new", "not a Kubernetes list"},
		{"no version", listing(`{"items":[]}`), "new", "not a Kubernetes list"},
		{"web page", listing(`<html>`), "new", "not a Kubernetes list"},
		{"no body", listing(``), "new", "not a Kubernetes list"},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				script := make(chan exchange, len(c.script))
				for _, x := range c.script {
					script <- x
				}
				close(script)
				client := serveInBubble(t, func(w http.ResponseWriter, r *http.Request) {
					x, ok := <-script
					if !ok {
						x.status = 503
					} else if got := describeRequest(r); got != x.request {
						t.Errorf("got the request %q, want %q", got, x.request)
					}
					w.WriteHeader(max(x.status, 200))
					io.WriteString(w, x.body)
					w.(http.Flusher).Flush()
					if sleep.For(r.Context(), x.hold); x.abort {
						panic(http.ErrAbortHandler)
					}
				})
				var r recorder
				testutil.ErrorContains(t, Follow(t.Context(), client, things, r.new), c.err)
				if got := strings.Join(r.calls, " "); got != c.calls || len(script) > 0 {
					t.Errorf("got the calls %q, want %q; %d requests are missing", got, c.calls, len(script))
				}
			})
		})
	}
}

func TestEndlessList(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := serveInBubble(t, func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, page("1", "again")) })
		testutil.ErrorContains(t, Follow(t.Context(), client, things, new(recorder).new), "more than 2000 pages")
	})
}

func TestRepeatedListsSlowDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := serveInBubble(t, func(w http.ResponseWriter, r *http.Request) {
			if r.FormValue("watch") == "" {
				io.WriteString(w, page("1", ""))
			} else {
				io.WriteString(w, `{"type":"ERROR","object":{"code":410}}`)
			}
		})
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		var r recorder
		err := Follow(ctx, client, things, r.new)
		if lists := len(r.calls) / 2; !errors.Is(err, context.DeadlineExceeded) || lists < 20 || lists > 50 {
			t.Errorf("got %d lists in a minute and %v, want 20 to 50 and the context's error", lists, err)
		}
	})
}

func TestSilentHTTP2Connection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ca, listener := certstest.NewAuthority(t, "ca"), make(pipes, 1)
		config := &tls.Config{Certificates: []tls.Certificate{ca.Issue(t, "127.0.0.1").TLS()}, NextProtos: []string{"h2"}, SessionTicketsDisabled: true}
		go func() { io.Copy(io.Discard, tls.Server(<-listener, config)) }()
		client, began := listener.client(t, cluster{Server: "https://127.0.0.1", CAData: encode(ca.CertPEM())}), time.Now()
		err := Follow(t.Context(), client, things, new(recorder).new)
		if took := time.Since(began); err == nil || took != 30*time.Second {
			t.Errorf("got %v after %v, want an error after 30s", err, took)
		}
	})
}

func TestCloseEndsWatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := serveInBubble(t, func(w http.ResponseWriter, r *http.Request) {
			if r.FormValue("watch") == "" {
				io.WriteString(w, page("1", ""))
				return
			}
			w.(http.Flusher).Flush()
			<-r.Context().Done()
		})
		time.AfterFunc(5*time.Second, client.Close)
		testutil.ErrorContains(t, Follow(t.Context(), client, things, new(recorder).new), "the client is closed")
	})
}

func FuzzResponse(f *testing.F) {
	f.Add(page("1", "x", "a", "b"))
	f.Add(change("ADDED", "a", "1") + change("BOOKMARK", "", "2"))
	f.Add(`{"type":"ERROR","object":{"code":403,"message":"cannot list resource \"a\" in API group \"\"\n"}}`)
	f.Fuzz(func(t *testing.T, body string) {
		r := new(recorder)
		meta, err := decodePage(newDecoder(strings.NewReader(body)), r.Put)
		if err == nil && meta.ResourceVersion == "" {
			t.Error("a list without a version is accepted")
		}
		wantOneLine(t, err)
		follower, d := follower[thing]{store: r}, newDecoder(strings.NewReader(body))
		for e := (event{}); d.Decode(&e) == nil; e = (event{}) {
			wantOneLine(t, follower.apply(e, ""))
		}
	})
}

func wantOneLine(t *testing.T, err error) {
	t.Helper()
	if err != nil && (strings.ContainsAny(err.Error(), "\n\r\x1b") || len(err.Error()) > 20*maxMessage) {
		t.Errorf("got the error %q, want one short line", err)
	}
}
