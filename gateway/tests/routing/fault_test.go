package routing_test

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"grapevine/gateway"
	"grapevine/gateway/exchange"
	"grapevine/gateway/gatewaytest"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
)

func TestUnreachable(t *testing.T) {
	f := gatewaytest.Start(t, "")
	f.Put("gateway/routes/down", gatewaytest.Route("/down", testutil.RefusingURL()))
	f.Get("/down").WantProblem(t, 503, "no_healthy_destination")
	f.Put("gateway/clusters/empty", `{"destinations":{}}`)
	f.Put("gateway/routes/empty", `{"path":"/empty","cluster":"empty"}`)
	refused := f.Get("/empty")
	refused.WantProblem(t, 503, "no_destination")
	if refused.Header.Get("Retry-After") == "" {
		t.Error("503 without Retry-After")
	}
}

// If a connection is refused, the next destination gets the request with its body.
func TestRefusedDialTriesNextDestination(t *testing.T) {
	f := gatewaytest.Start(t, "")
	f.Put("gateway/routes/r", gatewaytest.Route("/r", testutil.RefusingURL(), gatewaytest.Backend(t, "up"), testutil.RefusingURL()))
	for range 6 {
		got := f.Ask("POST", "/r", "Content-Length: 5", "", "hello")
		if s := got.Seen(t); s.Backend != "up" || s.Body != "hello" {
			t.Errorf("got %+v", s)
		}
	}
}

func TestBadResponse(t *testing.T) {
	f := gatewaytest.Start(t, "")
	for name, bytes := range map[string]string{
		"garbage":  "no http at all\r\n\r\n",
		"nothing":  "",
		"half":     "HTTP/1.1 200 OK\r\nContent-",
		"switched": "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: foo\r\n\r\nbytes",
		"large":    "HTTP/1.1 999 Odd\r\nContent-Length: 0\r\n\r\n",
		"odd":      "HTTP/1.1 099 Odd\r\nContent-Length: 0\r\n\r\n",
		"badchunk": "HTTP/1.1 200 OK\r\nTransfer-Encoding: gzip\r\n\r\n",
	} {
		f.Put("gateway/routes/"+name, gatewaytest.Route("/"+name, gatewaytest.TCP(t, func(conn net.Conn) {
			http.ReadRequest(bufio.NewReader(conn))
			io.WriteString(conn, bytes)
			conn.Close()
		})))
		f.Get("/"+name).WantProblem(t, 502, "bad_response")
	}
}

func TestHeadTimeout(t *testing.T) {
	f := gatewaytest.Start(t, "")
	release := make(chan struct{})
	defer close(release)
	var executed atomic.Int32
	slow := gatewaytest.Serve(t, func(_ http.ResponseWriter, r *http.Request) {
		executed.Add(1)
		io.Copy(io.Discard, r.Body)
		select {
		case <-release:
		case <-r.Context().Done():
		}
	})
	f.Put("gateway/routes/slow", `{"path":"/slow","timeout":"50ms","backends":["`+slow+`"]}`)
	f.Ask("POST", "/slow", "Content-Length: 2", "", "hi").WantProblem(t, 504, "timeout")
	if n := executed.Load(); n != 1 {
		t.Errorf("the POST was executed %d times", n)
	}
}

// The timeout for the response head starts when the request is complete, however long the client took to send
// it.
func TestTimeoutStartsAfterRequestBody(t *testing.T) {
	t.Parallel()
	f := gatewaytest.Start(t, "")
	f.Put("gateway/routes/r", `{"path":"/r","timeout":"100ms","backends":["`+gatewaytest.Backend(t, "b")+`"]}`)
	conn, err := net.Dial("tcp", f.Address)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	io.WriteString(conn, "POST /r HTTP/1.1\r\nHost: x\r\nContent-Length: 3\r\n\r\n")
	for range 3 { // 300 ms in total, three times the timeout
		<-time.After(100 * time.Millisecond)
		io.WriteString(conn, "x")
	}
	response, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil || response.StatusCode != 200 {
		t.Fatalf("got %v, %v; want 200", response, err)
	}
	response.Body.Close()
}

// An incomplete response never looks complete to the client (golang/go#23643).
func TestBrokenResponse(t *testing.T) {
	f := gatewaytest.Start(t, "")
	for name, bytes := range map[string]string{
		"length":  "HTTP/1.1 200 OK\r\nContent-Length: 1000\r\n\r\n" + strings.Repeat("x", 500),
		"chunked": "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n5\r\nhello\r\n",
	} {
		f.Put("gateway/routes/"+name, gatewaytest.Route("/"+name, gatewaytest.TCP(t, func(conn net.Conn) {
			http.ReadRequest(bufio.NewReader(conn))
			io.WriteString(conn, bytes)
			conn.(*net.TCPConn).SetLinger(0) // close with a reset
			conn.Close()
		})))
		for _, version := range []string{"HTTP/1.0", "HTTP/1.1"} {
			conn, err := net.Dial("tcp", f.Address)
			if err != nil {
				t.Fatal(err)
			}
			conn.SetDeadline(time.Now().Add(gatewaytest.WaitTimeout))
			io.WriteString(conn, "GET /"+name+" "+version+"\r\nHost: x\r\n\r\n")
			answer, err := io.ReadAll(conn)
			conn.Close()
			if version == "HTTP/1.0" && name == "chunked" && err == nil {
				t.Errorf("an incomplete response looks complete to an HTTP/1.0 client: %q", answer)
			}
			if strings.HasSuffix(string(answer), "0\r\n\r\n") || strings.Contains(string(answer), "urn:grapevine:bad") {
				t.Errorf("%s %s: the incomplete response was terminated or extended: %q", name, version, answer)
			}
		}
		response, err := http.Get("http://" + f.Address + "/" + name)
		if err != nil {
			continue // closed before the head was sent, so the client sees an error
		}
		body, err := io.ReadAll(response.Body)
		response.Body.Close()
		if err == nil {
			t.Errorf("%s: an incomplete response of %d bytes looks complete: %q", name, len(body), body)
		}
		if strings.Contains(string(body), "urn:") {
			t.Errorf("%s: something was appended: %q", name, body)
		}
	}
}

// Bodies are streamed in both directions: each side receives a piece before the next one is sent.
func TestStreaming(t *testing.T) {
	f := gatewaytest.Start(t, "")
	f.Put("gateway/routes/echo", gatewaytest.Route("/echo", gatewaytest.Serve(t, func(w http.ResponseWriter, r *http.Request) {
		http.NewResponseController(w).EnableFullDuplex()
		buffer := make([]byte, 64)
		for {
			n, err := r.Body.Read(buffer)
			w.Write(buffer[:n])
			w.(http.Flusher).Flush()
			if err != nil {
				return
			}
		}
	})))
	reader, writer := io.Pipe()
	request, _ := http.NewRequest("POST", "http://"+f.Address+"/echo", reader)
	go io.WriteString(writer, "one")
	response, err := http.DefaultTransport.RoundTrip(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	for _, piece := range []string{"one", "two", "three"} {
		if piece != "one" {
			io.WriteString(writer, piece)
		}
		got := make([]byte, len(piece))
		if _, err := io.ReadFull(response.Body, got); err != nil || string(got) != piece {
			t.Fatalf("got %q, %v; want %q", got, err, piece)
		}
	}
	writer.Close()
	if rest, err := io.ReadAll(response.Body); err != nil || len(rest) > 0 {
		t.Errorf("rest %q, %v", rest, err)
	}
	http.DefaultTransport.(*http.Transport).CloseIdleConnections()
}

// When a client leaves, the backend's request is canceled, and the exchange counts as 499.
func TestClientLeaves(t *testing.T) {
	t.Parallel()
	ended := make(chan string, 1)
	watch := func(next exchange.Handler) exchange.Handler {
		return exchange.HandlerFunc(func(x *exchange.Exchange) {
			next.Serve(x)
			ended <- fmt.Sprint(x.Response.Status, " ", x.Reason)
		})
	}
	f := gatewaytest.Start(t, "", func(g *gateway.Gateway) { g.Use(watch) })
	arrived, cancelled := make(chan struct{}), make(chan struct{})
	f.Put("gateway/routes/r", gatewaytest.Route("/r", gatewaytest.Serve(t, func(_ http.ResponseWriter, r *http.Request) {
		close(arrived)
		<-r.Context().Done()
		close(cancelled)
	})))
	conn, err := net.Dial("tcp", f.Address)
	if err != nil {
		t.Fatal(err)
	}
	io.WriteString(conn, "GET /r HTTP/1.1\r\nHost: x\r\n\r\n")
	testutil.Receive(t, "the event", arrived)
	conn.Close()
	testutil.Receive(t, "the event", cancelled)
	select {
	case got := <-ended:
		if got != "0 client_gone" {
			t.Errorf("ended with %q", got)
		}
	case <-time.After(gatewaytest.WaitTimeout):
		t.Fatal("the exchange did not end")
	}
	f.AwaitMetric(t, `grapevine_requests_total{class="499",route="r"}`, 1)
}

func TestTrailersAndInterim(t *testing.T) {
	f := gatewaytest.Start(t, "")
	f.Put("gateway/routes/r", gatewaytest.Route("/r", gatewaytest.Serve(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Link", "</style.css>; rel=preload")
		w.WriteHeader(103)
		io.Copy(io.Discard, r.Body)
		w.Header().Set("Trailer", "X-Sum")
		io.WriteString(w, "body")
		w.Header().Set("X-Sum", r.Trailer.Get("X-Request-Sum"))
		w.Header().Set(http.TrailerPrefix+"X-Late", "late")
	})))
	conn, err := net.Dial("tcp", f.Address)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	io.WriteString(conn, "POST /r HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\nTrailer: X-Request-Sum\r\n\r\n3\r\nabc\r\n0\r\nX-Request-Sum: 42\r\n\r\n")
	reader := bufio.NewReader(conn)
	early, err := http.ReadResponse(reader, nil)
	if err != nil || early.StatusCode != 103 || early.Header.Get("Link") == "" {
		t.Fatalf("got %v, %v; want 103 with Link", early, err)
	}
	response, err := http.ReadResponse(reader, nil)
	if err != nil {
		t.Fatal(err)
	}
	body, err := io.ReadAll(response.Body)
	response.Body.Close()
	if err != nil || string(body) != "body" || response.Trailer.Get("X-Sum") != "42" || response.Trailer.Get("X-Late") != "late" {
		t.Errorf("got %q, %v, trailers %v", body, err, response.Trailer)
	}
}

// Responses without a body stay without one, and responses to HEAD keep their Content-Length.
func TestResponsesWithoutBody(t *testing.T) {
	f := gatewaytest.Start(t, "")
	f.Put("gateway/routes/r", gatewaytest.Route("/{status}", gatewaytest.Serve(t, func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/204":
			w.WriteHeader(204)
		case "/304":
			w.Header().Set("ETag", `"1"`)
			w.WriteHeader(304)
		default:
			w.Header().Set("Content-Length", "5")
			io.WriteString(w, "hello")
		}
	})))
	for _, target := range []string{"/204", "/304"} {
		if got := f.Get(target); fmt.Sprint("/", got.StatusCode) != target || got.Body != "" || got.Header.Get("Content-Length") != "" {
			t.Errorf("%s: %d %q", target, got.StatusCode, got.Body)
		}
	}
	request, _ := http.NewRequest("HEAD", "http://"+f.Address+"/x", nil)
	response, err := http.DefaultTransport.RoundTrip(request)
	if err != nil || response.ContentLength != 5 {
		t.Fatalf("HEAD: %v, %v; want length 5", response, err)
	}
	response.Body.Close()
	http.DefaultTransport.(*http.Transport).CloseIdleConnections()
}

// The gateway adds no Content-Type if the backend sends none.
func TestNoContentTypeAdded(t *testing.T) {
	f := gatewaytest.Start(t, "")
	f.Put("gateway/routes/r", gatewaytest.Route("/r", gatewaytest.TCP(t, func(conn net.Conn) {
		defer conn.Close()
		request, err := http.ReadRequest(bufio.NewReader(conn))
		if err != nil {
			return
		}
		ua := request.Header.Get("User-Agent") + request.Header.Get("Accept-Encoding")
		fmt.Fprintf(conn, "HTTP/1.1 200 OK\r\nX-Invented: %s\r\nContent-Length: 6\r\n\r\n<html>", ua)
	})))
	got := f.Get("/r")
	if got.Header.Get("Content-Type") != "" || got.Header.Get("X-Invented") != "" || got.Body != "<html>" {
		t.Errorf("got %v %q", got.Header, got.Body)
	}
}

func TestPanicFailsOneRequest(t *testing.T) {
	f := gatewaytest.Start(t, "", func(g *gateway.Gateway) {
		g.Use(func(next exchange.Handler) exchange.Handler {
			return exchange.HandlerFunc(func(x *exchange.Exchange) {
				if x.Request.Fields.Has("X-Panic") {
					panic("on purpose")
				}
				next.Serve(x)
			})
		})
	})
	f.Put("gateway/routes/r", gatewaytest.Route("/r", gatewaytest.Backend(t, "b")))
	f.Get("/r", "X-Panic: 1").WantProblem(t, 500, "internal_error")
	f.Get("/r").Seen(t)
}

// If a client stops sending its body, it gets a response in time and its connection is closed. What it sends
// later is not parsed as a request.
func TestStalledUpload(t *testing.T) {
	t.Parallel()
	f := gatewaytest.Start(t, "")
	f.Put("gateway/routes/r", `{"path":"/r","idleTimeout":"100ms","backends":["`+gatewaytest.Backend(t, "b")+`"]}`)
	f.Put("gateway/routes/early", gatewaytest.Route("/early", gatewaytest.TCP(t, func(conn net.Conn) {
		defer conn.Close()
		bufio.NewReader(conn).ReadString('\n')
		io.WriteString(conn, "HTTP/1.1 413 Too Large\r\nContent-Length: 0\r\n\r\n")
		io.Copy(io.Discard, conn)
	})))
	for path, status := range map[string]int{"/r": 408, "/nowhere": 404, "/early": 413} {
		conn, err := net.Dial("tcp", f.Address)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		conn.SetDeadline(time.Now().Add(gatewaytest.WaitTimeout))
		io.WriteString(conn, "POST "+path+" HTTP/1.1\r\nHost: x\r\nContent-Length: 500\r\n\r\nabc")
		reader := bufio.NewReader(conn)
		response, err := http.ReadResponse(reader, nil)
		if err != nil || response.StatusCode != status {
			t.Fatalf("%s: %v, %v; want %d", path, response, err, status)
		}
		io.Copy(io.Discard, response.Body)
		io.WriteString(conn, "GET /alive HTTP/1.1\r\nHost: x\r\n\r\n")
		if rest, _ := io.ReadAll(reader); len(rest) > 0 {
			t.Errorf("%s: the rest of a body got a response: %s", path, rest)
		}
	}
}

// Trailers that affect framing, routing or trust are removed.
func TestTrailersAreFiltered(t *testing.T) {
	f := gatewaytest.Start(t, "")
	got := make(chan http.Header, 1)
	f.Put("gateway/routes/r", gatewaytest.Route("/r", gatewaytest.Serve(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Trailer", "X-Sum, Set-Cookie, X-Correlation-Id")
		io.Copy(io.Discard, r.Body)
		got <- r.Trailer
		io.WriteString(w, "body")
		for _, name := range []string{"X-Sum", "Set-Cookie", "X-Correlation-Id"} {
			w.Header().Set(name, "1")
		}
	})))
	answer := f.Raw("POST /r HTTP/1.1\nHost: x\nConnection: close\nTransfer-Encoding: chunked\nTrailer: X-Sum, Authorization, X-Forwarded-For, X_Real_Ip\n\n" +
		"3\nabc\n0\nX-Sum: 42\nAuthorization: a\nX-Forwarded-For: 6.6.6.6\nX_Real_Ip: 6.6.6.6\nX-Late: 1\n\n")
	sent := <-got
	delete(sent, "X-Late") // not declared in Trailer, so net/http's server drops it
	if len(sent) != 1 || sent.Get("X-Sum") != "42" {
		t.Errorf("the backend got trailers %v", sent)
	}
	if len(answer.Trailer) != 1 || !slices.Equal(answer.Trailer["X-Sum"], []string{"1"}) {
		t.Errorf("the client got trailers %v", answer.Trailer)
	}
}

// Informational responses have no hop-by-hop fields, and are not sent to HTTP/1.0 clients.
func TestInterimIsFiltered(t *testing.T) {
	f := gatewaytest.Start(t, "")
	f.Put("gateway/routes/r", gatewaytest.Route("/r", gatewaytest.TCP(t, func(conn net.Conn) {
		defer conn.Close()
		http.ReadRequest(bufio.NewReader(conn))
		io.WriteString(conn, "HTTP/1.1 103 Early Hints\r\nConnection: X-Secret\r\nX-Secret: 1\r\nLink: </a>\r\n\r\nHTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n")
	})))
	early := f.Raw("GET /r HTTP/1.1\nHost: x\nConnection: close\n\n")
	if early.StatusCode != 103 || early.Header.Get("Link") == "" || early.Header.Get("X-Secret") != "" || early.Header.Get("Connection") != "" {
		t.Errorf("1xx %d %v", early.StatusCode, early.Header)
	}
	if old := f.Raw("GET /r HTTP/1.0\nHost: x\n\n"); old.StatusCode != 200 {
		t.Errorf("an HTTP/1.0 client got %d", old.StatusCode)
	}
}

// The timeout doesn't apply after the response head has arrived, even if the upload is still running.
func TestTimeoutEndsWithResponseHead(t *testing.T) {
	f := gatewaytest.Start(t, "")
	release := make(chan struct{})
	f.Put("gateway/routes/r", `{"path":"/r","timeout":"30ms","backends":["`+gatewaytest.Serve(t, func(w http.ResponseWriter, r *http.Request) {
		http.NewResponseController(w).EnableFullDuplex()
		w.WriteHeader(200)
		w.(http.Flusher).Flush()
		io.Copy(io.Discard, r.Body)
		<-release
		io.WriteString(w, "late")
	})+`"]}`)
	reader, writer := io.Pipe()
	request, _ := http.NewRequest("POST", "http://"+f.Address+"/r", reader)
	go io.WriteString(writer, "abc")
	response, err := http.DefaultTransport.RoundTrip(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	writer.Close()
	time.AfterFunc(120*time.Millisecond, func() { close(release) }) // four times the timeout
	if body, err := io.ReadAll(response.Body); err != nil || string(body) != "late" {
		t.Errorf("got %q, %v", body, err)
	}
	http.DefaultTransport.(*http.Transport).CloseIdleConnections()
}

// A POST is executed once, even with an Idempotency-Key. net/http's transport would repeat it after an idle
// connection has died.
func TestPostWithIdempotencyKeyIsNotRepeated(t *testing.T) {
	f := gatewaytest.Start(t, "")
	var executed atomic.Int32
	f.Put("gateway/routes/r", gatewaytest.Route("/r", gatewaytest.TCP(t, func(conn net.Conn) {
		defer conn.Close()
		reader := bufio.NewReader(conn)
		for i := 0; ; i++ {
			request, err := http.ReadRequest(reader)
			if err != nil {
				return
			}
			if request.Method == "POST" {
				executed.Add(1)
				if request.Header.Get("Idempotency-Key") == "" {
					t.Error("the backend got no Idempotency-Key")
				}
				return // executed, but without a response
			}
			io.WriteString(conn, "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n")
		}
	})))
	f.Get("/r") // so that the POST uses an existing connection
	f.Ask("POST", "/r", "Idempotency-Key: 1", "Content-Length: 0").WantProblem(t, 502, "bad_response")
	if n := executed.Load(); n != 1 {
		t.Errorf("the POST was executed %d times", n)
	}
}

// An invalid route responds with 503 to all requests that it may be meant for. Its invalid conditions must not
// let requests reach a less specific route.
func TestInvalidRouteBlocksItsRequests(t *testing.T) {
	t.Parallel()
	f := gatewaytest.Start(t, gatewaytest.Static("open", "/{**r}", gatewaytest.Backend(t, "open")))
	for _, tt := range []struct{ value, request string }{
		{`"clients":["bogus"]`, "GET /admin/x"},
		{`"clients":["10.0.0.0/8","bogus"]`, "GET /admin/x"},
		{`"headers":[{"name":"X-A","regex":"("}]`, "GET /admin/x"},
		{`"headers":[{"name":"X-A","prefix":"a"}]`, "GET /admin/x"},
		{`"query":[{"name":"a","suffix":"a"}]`, "GET /admin/x"},
		{`"methods":["GET","post"]`, "POST /admin/x"},
		{`"order":5000000000`, "GET /admin/x"},
		{`"pathRegex":"/other"`, "GET /admin/x"},
		{`"enabled":"maybe"`, "GET /admin/x"},
		{`"caseInsensitive":1`, "GET /ADMIN/x"},
		{`"hosts":["bad host"],"requireAuth":true`, "GET /admin/x"},
		{`"hosts":["bad host","gateway.test"]`, "GET /admin/x"},
	} {
		f.Put("gateway/routes/broken", `{"path":"/admin/{**r}","backends":["http://127.0.0.1:1"],`+tt.value+`}`)
		method, target, _ := strings.Cut(tt.request, " ")
		if got := f.Ask(method, target); got.StatusCode != 503 || !strings.Contains(got.Body, "route_quarantined") {
			t.Errorf("%s: %s gave %d %s", tt.value, tt.request, got.StatusCode, got.Body)
		}
		if got := f.Get("/else"); got.StatusCode != 200 {
			t.Errorf("%s: /else gave %d", tt.value, got.StatusCode)
		}
		f.Delete("gateway/routes/broken")
	}
	// A route with only invalid hosts doesn't take the requests of other hosts.
	f.Put("gateway/routes/broken", `{"path":"/{**r}","hosts":["bad host"],"backends":["http://127.0.0.1:1"]}`)
	if got := f.Get("/else"); got.StatusCode != 200 {
		t.Errorf("a route without a valid host matched /else: %d", got.StatusCode)
	}
}

// The last good version of a route is live again when its cluster returns, even if the cluster was deleted in
// the same transaction that made the route invalid.
func TestLastGoodVersionReturnsWithItsCluster(t *testing.T) {
	f := gatewaytest.Start(t, "")
	cluster := `{"destinations":{"a":"` + gatewaytest.Backend(t, "y") + `"}}`
	f.Put("gateway/clusters/y", cluster)
	f.Put("gateway/routes/s", `{"path":"/s","cluster":"y"}`)
	f.Txn(kv.Put("gateway/routes/s", []byte(`{"path":"/s","cluster":"y","fromTheFuture":1}`)), kv.Delete("gateway/clusters/y"))
	f.Get("/s").WantProblem(t, 503, "route_quarantined")
	f.Put("gateway/clusters/y", cluster)
	if got := f.Get("/s").Seen(t).Backend; got != "y" {
		t.Errorf("served by %s", got)
	}
}

// A backend's Connection field can't remove fields that a route sets.
func TestConnectionFieldKeepsRouteFields(t *testing.T) {
	to := gatewaytest.Serve(t, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Connection", "X-Frame-Options, X-Own")
		w.Header().Set("X-Own", "1")
	})
	f := gatewaytest.Start(t, "")
	f.Put("gateway/routes/r", gatewaytest.Forwarding(`"path":"/r","transforms":{"response":{"set":{"X-Frame-Options":"DENY"}}}`, to))
	got := f.Get("/r")
	if got.Header.Get("X-Frame-Options") != "DENY" || got.Header.Get("X-Own") != "" {
		t.Errorf("fields %v", got.Header)
	}
}
