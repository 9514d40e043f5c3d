package backends_test

import (
	"context"
	"fmt"
	"hash/crc32"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptrace"
	"net/textproto"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/net/http2"

	"grapevine/gateway/gatewaytest"
	"grapevine/internal/testing/kvtest"
	"grapevine/internal/testing/testutil"
)

// Clients can't tell how the gateway reaches a backend, and backends can't tell how clients reach the gateway.
// The names of the subtests are client/backend/behaviour.
func TestBackendsBehaveAlike(t *testing.T) {
	if gatewaytest.OverNetHTTP {
		t.Skip("the test has its own servers")
	}
	t.Parallel()
	for _, client := range clientKinds {
		t.Run(client.name, func(t *testing.T) {
			t.Parallel()
			f := startProxy(t, client)
			for _, kind := range backendKinds {
				t.Run(kind.name, func(t *testing.T) {
					if kind.scheme == "unix" {
						testutil.NeedsLinux(t, "backends on unix sockets")
					}
					for _, b := range behaviours {
						t.Run(b.name, func(t *testing.T) {
							t.Parallel()
							b.check(f.newTrial(t, kind))
						})
					}
				})
			}
		})
	}
}

var behaviours = []struct {
	name  string
	check func(*trial)
}{
	{"targets", targetsArriveUnchanged},
	{"raw bytes", rawBytesArrive},
	{"other upgrades", otherUpgradesArrive},
	{"fields", fieldsArriveUnchanged},
	{"lengths", lengthsArriveUnchanged},
	{"trailers", trailersArrive},
	{"late trailers", lateTrailersArrive},
	{"no body", responsesWithoutBody},
	{"large bodies", largeBodiesArrive},
	{"full duplex", piecesArriveAtOnce},
	{"head before the body", headArrivesAtOnce},
	{"reuse", connectionIsReused},
	{"concurrent requests", requestsRunConcurrently},

	{"103", earlyHintsArrive},
	{"100 from the gateway", uploadIsRequested(false)},
	{"100 from the backend", uploadIsRequested(true)},
	{"upload refused by its head", uploadIsRefused},
	{"early error", earlyResponseArrives(413)},
	{"early success", earlyResponseArrives(200)},

	{"timeout of the head", headTimesOut},
	{"timeout of a download", downloadTimesOut},
	{"timeout of an upload", uploadTimesOut},
	{"client leaves before the head", clientLeaves("waiting")},
	{"client leaves an upload", clientLeaves("uploading")},
	{"client leaves a download", clientLeaves("downloading")},
	{"drain", drainWaitsForRequests},

	{"idle connection closed", idleConnectionIsReplaced},
	{"stale connection, GET", staleConnection("GET", "", 2)},
	{"stale connection, DELETE", staleConnection("DELETE", "", 2)},
	{"stale connection, PUT", staleConnection("PUT", "hello", 1)},
	{"stale connection, POST", staleConnection("POST", "hello", 1)},
	{"stale connection, empty POST", staleConnection("POST", "", 1)},
	{"GOAWAY after the head", connectionsServeOneRequest(false)},
	{"GOAWAY after the body", connectionsServeOneRequest(true)},
	{"GOAWAY during a response", responseOutlivesGoAway},
	{"REFUSED_STREAM", refusedRequestIsRepeated},
	{"aborted POST", abortedPostIsNotRepeated},
	{"unsolicited response", unsolicitedResponseIsDropped},
	{"retry of a late body", lateBodyIsRetried(16<<10, "3")},
	{"retry of a large body", lateBodyIsRetried(16<<10+1, "")},

	{"no response", badHead((*wire).hangUp)},
	{"half a head", badHead(func(w *wire) {
		w.either("HTTP/1.1 200 OK\r\nContent-", func() {
			w.frames.WriteHeaders(http2.HeadersFrameParam{StreamID: w.stream, BlockFragment: []byte{0x88}})
		})
		w.hangUp()
	})},
	{"only an interim response", badHead(func(w *wire) { w.head("103"); w.end(); w.hangUp() })},
	{"garbage", badHead(func(w *wire) { io.WriteString(w, "no http at all\r\n\r\n"); w.hangUp() })},
	{"body without a head", badHead(func(w *wire) { w.data("hello\r\n\r\n"); w.end() })},
	{"no status", badHead(func(w *wire) { w.either("HTTP/1.1\r\n\r\n", func() { w.block(true, "x: 1") }) })},
	{"status 099", badFields("099")},
	{"status 101", badFields("101")},
	{"status 999", badFields("999")},
	{"status 2000", badFields("2000")},
	{"status +20", badFields("+20")},
	{"space in a name", badFields("200", "x y: 1")},
	{"NUL in a value", badFields("200", "x: a\x00b")},
	{"CR in a value", badFields("200", "x: a\rb")},
	{"pseudo-field of requests", badFields("200", ":path: /")},
	{"two lengths", badFields("200", "content-length: 2", "content-length: 3")},
	{"length with a sign", badFields("200", "content-length: +2")},
	{"length that is no number", badFields("200", "content-length: two")},
	{"unknown transfer coding", badFields("200", "transfer-encoding: gzip")},
	{"huge head", badFields("200", "x: "+strings.Repeat("~", 300<<10))},
	{"endless interim responses", badHead(func(w *wire) {
		for range 200 {
			w.head("103")
		}
		w.respond("200", "ok")
	})},

	{"closed in a body", badBody((*wire).hangUp)},
	{"closed before the length", badBody((*wire).hangUp, "content-length: 10")},
	{"ended before the length", badBody(func(w *wire) { w.end(); w.reset(http2.ErrCodeNo) }, "content-length: 10")},
	{"reset in a body", badBody(func(w *wire) { w.reset(http2.ErrCodeInternal) })},
	{"reset in a body with NO_ERROR", badBody(func(w *wire) { w.reset(http2.ErrCodeNo) })},
	{"bad framing in a body", badBody(func(w *wire) { w.either("zz\r\n", func() { w.block(false, ":status: 200") }) })},
	{"bad trailer", badBody(func(w *wire) { w.end("x y: 1") })},
	{"huge trailer", badBody(func(w *wire) { w.end("x: " + strings.Repeat("~", 9<<10)) })},
	{"more than the length", surplusIsDropped},
}

func sendNow(w http.ResponseWriter, piece string) {
	io.WriteString(w, piece)
	http.NewResponseController(w).Flush()
}

func targetsArriveUnchanged(t *trial) {
	t.prefix, t.route = "/cut", `"pathRemovePrefix":"/cut","pathPolicy":{"allow":["encodedSlash"],"keep":["emptySegment"]}`
	t.serve(func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, r.Method, " ", r.Host, " ", r.RequestURI) })
	for _, target := range []string{
		"/", "/a?", "/a//b", "/a|b", "/a;b=c", "/%7e%7E%2f%252F", "/a?b=//c&d=%zz;e|", "//", "///a", "//public/admin", "//user@host:1/a",
		`//a|"b%2Fc?d`, "/" + strings.Repeat("a", 4000),
	} {
		t.want(t.do(t.request("PROPFIND", "/cut"+target, nil)), 200, "PROPFIND "+t.host()+" "+target)
	}
}

func rawBytesArrive(t *trial) {
	t.route = `"pathPolicy":{"keep":["dotSegment","emptySegment"]}`
	t.serve(func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, r.RequestURI) })
	for target, want := range map[string]string{"/ü\xff?q=Zürich\xff": "/%C3%BC%FF?q=Zürich\xff", "//?ü": "//?ü", "/b/a/..//./%2e": "/b/a/..//./%2e"} {
		t.want(t.do(t.request("GET", target, nil)), 200, want)
	}
}

// otherUpgradesArrive switches after a request with a body.
func otherUpgradesArrive(t *trial) {
	if t.kind.scheme == "tunnel" { // upgrades have their own HTTP/1.1 connections
		t.kind.http2 = false
	}
	if client, overTCP := t.proxyUnderTest.client.(*http.Transport); t.kind.http2 || !overTCP || client.Protocols.UnencryptedHTTP2() {
		t.Skip("only HTTP/1.1 has these upgrades")
	}
	t.route = `"upgrades":["spdy/3.1"]`
	t.serve(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		conn, rest, _ := http.NewResponseController(w).Hijack()
		defer conn.Close()
		fmt.Fprintf(conn, "HTTP/1.1 101 OK\r\nConnection: Upgrade\r\nUpgrade: %s\r\n\r\n%d", r.Header.Get("Upgrade"), len(body))
		io.CopyN(conn, rest, 2)
	})
	for _, size := range []int{0, 2, 100 << 10} {
		response := t.begin(t.request("POST", "/", strings.NewReader(strings.Repeat("x", size)), "Connection: Upgrade", "Upgrade: SPDY/3.1"))
		if response.Header.Get("Upgrade") != "SPDY/3.1" {
			t.Fatalf("got %+v", response)
		}
		io.WriteString(response.Body.(io.Writer), "up")
		t.want(t.finish(response), 101, fmt.Sprint(size, "up"))
	}
}

func fieldsArriveUnchanged(t *trial) {
	long := strings.Repeat("~", 20<<10) // more than a frame
	t.serve(func(w http.ResponseWriter, r *http.Request) {
		h := w.Header()
		h["Content-Type"], h["Set-Cookie"], h["X-Empty"], h["X-Long"] = nil, []string{"a=1", "b=2"}, []string{""}, r.Header["X-Long"]
		h.Set("Proxy-Authenticate", "Basic")
		w.WriteHeader(299)
		for _, name := range []string{"X-Many", "X-Empty", "X-Bytes", "Cookie", "User-Agent", "Accept-Encoding", "Proxy-Authorization"} {
			fmt.Fprintf(w, "%q", r.Header[name])
		}
	})
	got := t.ask("GET", "", "X-Many: 2", "X-Many: 1", "X-Empty: ", "X-Bytes: ä\tb", "Cookie: a=1; b=2", "User-Agent: ", "Proxy-Authorization: x", "X-Long: "+long)
	t.want(got, 299, `["2" "1"][""]["ä\tb"]["a=1; b=2"][][][]`)
	for name, want := range map[string][]string{"Set-Cookie": {"a=1", "b=2"}, "X-Empty": {""}, "X-Long": {long}, "Content-Type": nil, "Proxy-Authenticate": nil} {
		if !slices.Equal(got.Header[name], want) {
			t.Errorf("%s of the response: got %.50q, want %.50q", name, got.Header[name], want)
		}
	}
}

func lengthsArriveUnchanged(t *trial) {
	t.serve(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		text := fmt.Sprintf("%q %s", r.Header["Content-Length"], body)
		w.Header().Set("Content-Length", strconv.Itoa(len(text)))
		io.WriteString(w, text)
	})
	for _, row := range []struct{ method, body, want string }{
		{"GET", "", "[] "}, {"POST", "", `["0"] `}, {"POST", "hello", `["5"] hello`}, {"GET", "hello", `["5"] hello`},
	} {
		got := t.ask(row.method, row.body)
		if t.want(got, 200, row.want); got.ContentLength != int64(len(row.want)) {
			t.Errorf("the response has the length %d, want %d", got.ContentLength, len(row.want))
		}
	}
}

// Trailers that affect framing, routing or trust are removed.
func trailersArrive(t *trial) {
	t.serve(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Trailer", "X-Sum")
		body, _ := io.ReadAll(r.Body)
		sendNow(w, string(body))
		w.Header().Set("X-Sum", fmt.Sprint(r.Trailer["X-Sum"], r.Trailer["X-Forwarded-For"]))
		w.Header().Set(gatewaytest.Trailer+"X-Late", "late")
		w.Header().Set(gatewaytest.Trailer+"Set-Cookie", "a=1")
	})
	for _, body := range []string{"hello", ""} {
		r := t.request("POST", "/", io.MultiReader(strings.NewReader(body)))
		r.Trailer = http.Header{"X-Sum": {"1", "2"}, "X-Forwarded-For": {"192.0.2.1"}}
		got := t.do(r)
		t.want(got, 200, body)
		if got, want := fmt.Sprint(got.Trailer), "map[X-Late:[late] X-Sum:[[1 2] []]]"; got != want {
			t.Errorf("after the body %q: got the trailers %s, want %s", body, got, want)
		}
	}
}

// The backend ends its response when the client has the body. The upload is still open, as in a stream of gRPC.
func lateTrailersArrive(t *trial) {
	proceed := make(chan struct{})
	t.script(func(w *wire) {
		w.head("200")
		w.data("begun")
		t.await(proceed)
		w.end("x-late: 1")
	})
	r, _ := t.upload("begun")
	response := t.begin(r)
	t.wantNext(response, "begun")
	close(proceed)
	if t.want(t.finish(response), 200, ""); response.Trailer.Get("X-Late") != "1" {
		t.Errorf("got the trailers %v", response.Trailer)
	}
}

func responsesWithoutBody(t *trial) {
	t.script(func(w *wire) {
		status := w.header.Get("X-Status")
		fields := []string{`etag: "1"`}
		if length := w.header.Get("X-Length"); length != "" {
			fields = append(fields, "content-length: "+length)
		}
		w.either("HTTP/1.1 "+status+" Status\r\n"+fieldLines(fields), func() {
			if w.block(w.number%2 == 0, append([]string{":status: " + status}, fields...)...); w.number%2 != 0 {
				w.end()
			}
		})
	})
	for _, row := range []struct {
		method string
		status int
		length string
	}{{"HEAD", 200, "5"}, {"HEAD", 200, ""}, {"GET", 204, ""}, {"GET", 304, ""}, {"GET", 200, "0"}} {
		for range 2 { // HTTP/2 can end the stream with the head, or with an empty DATA frame
			got := t.ask(row.method, "", fmt.Sprint("X-Status: ", row.status), "X-Length: "+row.length)
			if t.want(got, row.status, ""); got.Header.Get("Content-Length") != row.length || got.Header.Get("Etag") != `"1"` {
				t.Errorf("%+v: got the fields %v", row, got.Header)
			}
		}
	}
}

// The bodies are larger than the windows of Go's HTTP/2 server and the initial ones of the protocol.
func largeBodiesArrive(t *trial) {
	size := int64(3<<20 + 1)
	if testutil.Short() {
		size = 1<<20 + 1
	}
	large := func() io.Reader { return io.LimitReader(rand.NewChaCha8([32]byte{}), size) }
	checksum := func(r io.Reader) string {
		sum := crc32.NewIEEE()
		n, err := io.Copy(sum, r)
		return fmt.Sprint(n, sum.Sum32(), err)
	}
	t.serve(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("X-Sum", checksum(r.Body))
		if r.ContentLength > 0 {
			w.Header().Set("Content-Length", fmt.Sprint(size))
		}
		io.Copy(w, large())
	})
	want := checksum(large())
	for _, length := range []int64{size, -1} {
		r := t.request("POST", "/", large())
		r.ContentLength = length
		response := t.begin(r)
		if up, down := response.Header.Get("X-Sum"), checksum(response.Body); up != want || down != want {
			t.Errorf("length %d: status %d, upload %s, download %s; want %s", length, response.StatusCode, up, down, want)
		}
	}
}

// Each side receives a piece before the next one is sent.
func piecesArriveAtOnce(t *trial) {
	t.serve(func(w http.ResponseWriter, r *http.Request) {
		var err error
		for n, buffer := 0, make([]byte, 64); err == nil; sendNow(w, string(buffer[:n])) {
			n, err = r.Body.Read(buffer)
		}
		fmt.Fprint(w, err)
	})
	r, rest := t.upload("one")
	response := t.begin(r)
	t.wantNext(response, "one")
	for _, piece := range []string{"two", "three"} {
		io.WriteString(rest, piece)
		t.wantNext(response, piece)
	}
	rest.Close()
	t.want(t.finish(response), 200, "EOF")
}

func headArrivesAtOnce(t *trial) {
	proceed := make(chan struct{})
	t.serve(func(w http.ResponseWriter, _ *http.Request) {
		sendNow(w, "")
		t.await(proceed)
		io.WriteString(w, "late")
	})
	response := t.begin(t.request("GET", "/", nil))
	close(proceed)
	t.want(t.finish(response), 200, "late")
}

func connectionIsReused(t *trial) {
	t.serve(func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "ok") })
	for range 5 {
		t.want(t.ask("GET", ""), 200, "ok")
	}
	if all, _ := t.accepted.count(); all != 1 {
		t.Errorf("5 requests in a row used %d connections", all)
	}
}

// The backend responds when it has all requests, which are more than it allows on an HTTP/2 connection.
func requestsRunConcurrently(t *trial) {
	const requests = 2*backendStreams + 1
	var arrived atomic.Int32
	all := make(chan struct{})
	t.serve(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if arrived.Add(1) == requests {
			close(all)
		}
		t.await(all)
		w.Write(body)
	})
	var clients sync.WaitGroup
	for i := range requests {
		r := t.request("POST", "/", strings.NewReader(strconv.Itoa(i)))
		clients.Go(func() {
			response, err := t.proxyUnderTest.client.RoundTrip(r)
			if err != nil {
				t.Error(err)
				return
			}
			defer response.Body.Close()
			if body, err := io.ReadAll(response.Body); err != nil || string(body) != strconv.Itoa(i) {
				t.Errorf("request %d: got %d %q, %v", i, response.StatusCode, body, err)
			}
		})
	}
	clients.Wait()
}

// withInterim returns r with a channel for the status and the field Link of its interim responses.
func withInterim(r *http.Request) (*http.Request, chan string) {
	got := make(chan string, 1000)
	return r.WithContext(httptrace.WithClientTrace(r.Context(), &httptrace.ClientTrace{
		Got1xxResponse: func(status int, h textproto.MIMEHeader) error {
			got <- fmt.Sprint(status, h["Link"])
			return nil
		},
	})), got
}

// The backend continues only when the client has the hints.
func earlyHintsArrive(t *trial) {
	r, interim := withInterim(t.request("GET", "/", nil))
	t.script(func(w *wire) {
		var got []string
		for _, link := range []string{"</a>", "</b>"} {
			w.head("103", "link: "+link)
			select {
			case hint := <-interim:
				got = append(got, hint)
			case <-t.ctx.Done():
			}
		}
		w.respond("200", strings.Join(got, ", "))
	})
	got := t.do(r)
	if t.want(got, 200, "103 [</a>], 103 [</b>]"); got.Header["Link"] != nil {
		t.Errorf("the final response has the hints %q", got.Header["Link"])
	}
}

func uploadIsRequested(askBackend bool) func(*trial) {
	return func(t *trial) {
		t.route = fmt.Sprint(`"askBackend":`, askBackend)
		t.script(func(w *wire) {
			if w.header.Get("Expect") != "" {
				w.head("100")
			}
			w.respond("200", w.header.Get("Expect")+" "+w.body())
		})
		r, interim := withInterim(t.request("POST", "/", strings.NewReader("hello"), "Expect: 100-continue"))
		t.want(t.do(r), 200, map[bool]string{true: "100-continue hello", false: " hello"}[askBackend])
		if len(interim) != 1 {
			t.Errorf("the client got %d interim responses, want 1", len(interim))
		}
	}
}

func uploadIsRefused(t *trial) {
	t.route = `"askBackend":true`
	t.script(func(w *wire) { w.respond("403", w.header.Get("Expect")) })
	r, interim := withInterim(t.request("POST", "/", strings.NewReader("hello"), "Expect: 100-continue"))
	began := time.Now()
	t.want(t.do(r), 403, "100-continue")
	if len(interim) > 0 && time.Since(began) < time.Second { // after a second, the gateway no longer waits for the backend
		t.Errorf("the client got %s", <-interim)
	}
	t.want(t.ask("GET", ""), 403, "")
}

// The client never finishes its upload. Go's HTTP/2 server resets the stream with NO_ERROR after its response.
func earlyResponseArrives(status int) func(*trial) {
	return func(t *trial) {
		t.serve(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Length", "5")
			w.WriteHeader(status)
			io.WriteString(w, "early")
		})
		r, _ := t.upload("begun")
		response := t.begin(r)
		if t.wantNext(response, "early"); response.StatusCode != status {
			t.Errorf("got %d, want %d", response.StatusCode, status)
		}
		t.want(t.ask("GET", ""), status, "early")
	}
}

func headTimesOut(t *trial) {
	t.route = `"timeout":"20ms"`
	var executed atomic.Int32
	t.serve(func(_ http.ResponseWriter, r *http.Request) {
		executed.Add(1)
		io.Copy(io.Discard, r.Body)
		<-r.Context().Done()
	})
	t.ask("GET", "").WantProblem(t.T, 504, "timeout")
	t.ask("POST", "hello").WantProblem(t.T, 504, "timeout")
	if t.awaitHandlers(); executed.Load() > 2 {
		t.Errorf("2 requests were executed %d times", executed.Load())
	}
}

func downloadTimesOut(t *trial) {
	t.route = `"idleTimeout":"20ms"`
	t.serve(func(w http.ResponseWriter, r *http.Request) {
		sendNow(w, "")
		<-r.Context().Done()
	})
	if response, err := t.proxyUnderTest.client.RoundTrip(t.request("GET", "/", nil)); err == nil { // the abort can overtake the head
		defer response.Body.Close()
		t.wantBroken(response)
	}
	gatewaytest.MustSucceed(t, t.ctx.Err())
	t.awaitHandlers()
}

func uploadTimesOut(t *trial) {
	t.route = `"idleTimeout":"300ms"` // until the gateway waits for the client's next bytes, a timeout is the backend's
	t.serve(func(_ http.ResponseWriter, r *http.Request) {
		if _, err := io.Copy(io.Discard, r.Body); err == nil {
			t.Error("the upload looks complete to the backend")
		}
	})
	r, _ := t.upload("begun")
	t.do(r).WantProblem(t.T, 408, "request_timeout")
	t.awaitHandlers()
}

func clientLeaves(while string) func(*trial) {
	return func(t *trial) {
		arrived, ended := make(chan struct{}), make(chan error, 1)
		t.serve(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/next" {
				return
			}
			if while == "downloading" {
				sendNow(w, "begun")
			}
			close(arrived)
			_, err := io.Copy(io.Discard, r.Body)
			if while != "uploading" {
				<-r.Context().Done()
				err = r.Context().Err()
			}
			ended <- err
		})
		r, rest := t.upload("begun")
		if while != "uploading" {
			r = t.request("GET", "/", nil)
		}
		ctx, leave := context.WithCancel(t.ctx)
		defer leave()
		if r = r.WithContext(ctx); while == "downloading" {
			t.wantNext(t.begin(r), "begun")
		} else {
			go t.proxyUnderTest.client.RoundTrip(r)
		}
		testutil.Receive(t, "the request", arrived)
		leave()
		rest.CloseWithError(context.Canceled)
		if testutil.Receive(t, "the end of the backend's request", ended) == nil {
			t.Error("the upload looks complete to the backend")
		}
		t.want(t.do(t.request("GET", "/next", nil)), 200, "")
	}
}

func drainWaitsForRequests(t *trial) {
	proceed := make(chan struct{})
	t.serve(func(w http.ResponseWriter, r *http.Request) {
		if sendNow(w, "begun"); r.URL.Path == "/slow" {
			t.await(proceed)
			io.WriteString(w, "ended")
		}
	})
	slow := t.begin(t.request("GET", "/slow", nil))
	t.wantNext(slow, "begun")
	t.want(t.ask("GET", ""), 200, "begun") // leaves an idle connection in HTTP/1.1
	gatewaytest.MustSucceed(t, kvtest.Drain(t.proxyUnderTest.Store, t.proxyUnderTest.Own, gatewaytest.InstanceKey(t.instance())))
	t.change()
	ended, cancel := context.WithCancel(t.ctx)
	cancel()
	if drained(t.proxyUnderTest.Announcer, ended, t.instance()) == nil {
		t.Error("the instance has drained during a request")
	}
	close(proceed)
	t.want(t.finish(slow), 200, "ended")
	gatewaytest.MustSucceed(t, drained(t.proxyUnderTest.Announcer, t.ctx, t.instance()))
	testutil.Eventually(t, "the connections are closed", func() bool { _, open := t.accepted.count(); return open == 0 })
	t.ask("GET", "").WantProblem(t.T, 503, "no_destination")
}

func idleConnectionIsReplaced(t *trial) {
	idle, closed := make(chan struct{}), make(chan struct{})
	t.script(func(w *wire) {
		if w.respond("200", w.body()); w.number == 1 {
			t.await(idle)
			if w.frames != nil {
				w.hangUp()
			}
			w.Close()
			close(closed)
		}
	})
	t.want(t.ask("GET", ""), 200, "")
	close(idle)
	testutil.Receive(t, "the end of the connection", closed)
	t.want(t.ask("POST", "hello"), 200, "hello")
}

// The backend closes a reused connection when it has the request, and may have executed it.
func staleConnection(method, body string, executions int32) func(*trial) {
	return func(t *trial) {
		var executed atomic.Int32
		t.script(func(w *wire) {
			if w.body(); w.number > 1 {
				executed.Add(1)
			}
			if w.number == 2 {
				w.hangUp()
			} else {
				w.respond("200", "ok", "content-length: 2")
			}
		})
		t.want(t.ask("GET", ""), 200, "ok")
		if got := t.ask(method, body, "Idempotency-Key: 1"); executions > 1 {
			t.want(got, 200, "ok")
		} else {
			got.WantProblem(t.T, 502, "bad_response")
		}
		if executed.Load() != executions {
			t.Errorf("the request was executed %d times, want %d", executed.Load(), executions)
		}
	}
}

// wantEchoes sends POSTs to a backend that responds with their bodies and counts them.
func (t *trial) wantEchoes(executed *atomic.Int32) {
	t.Helper()
	bodies := []string{"first", "", "third", strings.Repeat("x", 10<<10)}
	for _, body := range bodies {
		t.want(t.ask("POST", body), 200, body)
	}
	if int(executed.Load()) != len(bodies) {
		t.Errorf("%d requests were executed %d times", len(bodies), executed.Load())
	}
}

// HTTP/1.1 announces the end of a connection in the last response. The GOAWAY of HTTP/2 may cross the next request.
func connectionsServeOneRequest(readsBody bool) func(*trial) {
	return func(t *trial) {
		var executed atomic.Int32
		t.script(func(w *wire) {
			switch {
			case w.frames == nil:
				executed.Add(1)
				w.respond("200", w.body(), "connection: close")
				w.hangUp()
			case w.served == 0:
				executed.Add(1)
				w.respond("200", w.body())
			default:
				if readsBody {
					w.body()
				}
				w.frames.WriteGoAway(w.stream-2, http2.ErrCodeNo, nil)
				w.hangUp()
			}
		})
		t.wantEchoes(&executed)
	}
}

func responseOutlivesGoAway(t *trial) {
	var executed atomic.Int32
	t.script(func(w *wire) {
		executed.Add(1)
		body := w.body()
		if w.frames == nil {
			w.head("200", "connection: close")
		} else {
			w.frames.WriteGoAway(w.stream, http2.ErrCodeNo, nil)
			w.head("200")
		}
		w.data(body)
		w.end()
		w.hangUp()
	})
	t.wantEchoes(&executed)
}

// HTTP/1.1 can't refuse a request in this way, so it shows only the expected result.
func refusedRequestIsRepeated(t *trial) {
	var executed atomic.Int32
	t.script(func(w *wire) {
		if body := w.body(); w.frames != nil && w.number%2 == 1 {
			w.reset(http2.ErrCodeRefusedStream)
		} else {
			executed.Add(1)
			w.respond("200", body)
		}
	})
	t.wantEchoes(&executed)
}

func abortedPostIsNotRepeated(t *trial) {
	aborts := []func(*wire){
		func(w *wire) { w.reset(http2.ErrCodeInternal) },
		func(w *wire) { w.reset(http2.ErrCodeProtocol) },
		func(w *wire) { w.reset(http2.ErrCodeNo) },
		func(w *wire) {
			w.either("", func() { w.frames.WriteGoAway(w.stream, http2.ErrCodeNo, nil) })
			w.hangUp()
		},
	}
	var executed atomic.Int32
	t.script(func(w *wire) {
		executed.Add(1)
		i, _ := strconv.Atoi(w.body())
		aborts[i](w)
	})
	for i := range aborts {
		if t.ask("POST", strconv.Itoa(i)).WantProblem(t.T, 502, "bad_response"); int(executed.Load()) != i+1 {
			t.Fatalf("%d requests were executed %d times", i+1, executed.Load())
		}
	}
}

func unsolicitedResponseIsDropped(t *trial) {
	idle, sent := make(chan struct{}), make(chan struct{})
	t.script(func(w *wire) {
		if w.respond("200", "ok"); w.number == 1 {
			t.await(idle)
			w.respond("200", "unsolicited")
			close(sent)
		}
	})
	t.want(t.ask("GET", ""), 200, "ok")
	close(idle)
	testutil.Receive(t, "the second response", sent)
	t.want(t.ask("GET", ""), 200, "ok")
}

// badHead checks a response that fails before the end of its head. It must not affect the next request.
func badHead(respond func(*wire)) func(*trial) {
	return func(t *trial) {
		t.script(func(w *wire) {
			if w.header.Get("X-Next") == "" {
				respond(w)
			} else {
				w.respond("200", "next")
			}
		})
		r, _ := withInterim(t.request("GET", "/", nil))
		response, err := t.proxyUnderTest.client.RoundTrip(r)
		if err == nil || !strings.Contains(err.Error(), "http3: too many 1xx") { // the client of quic-go gives up after five
			gatewaytest.MustSucceed(t, err)
			defer response.Body.Close()
			t.finish(response).WantProblem(t.T, 502, "bad_response")
		}
		t.want(t.ask("GET", "", "X-Next: 1"), 200, "next")
	}
}

func badFields(status string, fields ...string) func(*trial) {
	return badHead(func(w *wire) { w.respond(status, "ok", fields...) })
}

// badBody checks a response that fails after the client has received a part of its body. It must not look complete, be
// repeated, or affect the next request.
func badBody(fail func(*wire), fields ...string) func(*trial) {
	return func(t *trial) {
		received := make(chan struct{})
		t.script(func(w *wire) {
			if w.number > 1 {
				w.respond("200", w.header.Get("X-Next"))
				return
			}
			w.head("200", fields...)
			w.data("begun")
			t.await(received)
			fail(w)
		})
		response := t.begin(t.request("GET", "/", nil))
		t.wantNext(response, "begun")
		close(received)
		t.wantBroken(response)
		t.want(t.ask("GET", "", "X-Next: next"), 200, "next")
	}
}

// In HTTP/1.1, the surplus follows a complete response. In HTTP/2, it makes the response malformed (RFC 9113 §8.1.1).
// No client gets it.
func surplusIsDropped(t *trial) {
	received := make(chan struct{})
	t.script(func(w *wire) {
		if w.number > 1 {
			w.respond("200", "next")
			return
		}
		w.head("200", "content-length: 6")
		w.data("begun")
		t.await(received)
		w.data(".surplus")
		w.end()
	})
	response := t.begin(t.request("GET", "/", nil))
	t.wantNext(response, "begun")
	close(received)
	if rest, err := io.ReadAll(response.Body); !strings.HasPrefix(".", string(rest)) || err == nil && len(rest) == 0 {
		t.Errorf("the response continued with %q, %v", rest, err)
	}
	t.want(t.ask("GET", ""), 200, "next")
}
