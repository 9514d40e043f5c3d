package gateway_test

import (
	"bytes"
	"cmp"
	"context"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"

	"grapevine/gateway/exchange"
	"grapevine/internal/testing/testutil"
)

// grpcStatus sends a call with further header lines, and returns its status and message once the gateway has finished it.
func (f *fixture) grpcStatus(path string, body io.Reader, fields ...string) string {
	f.t.Helper()
	request, err := http.NewRequestWithContext(f.t.Context(), "POST", "http://"+f.address+path, body)
	if err != nil {
		f.t.Fatal(err)
	}
	request.Header.Set("Content-Type", "application/grpc")
	for _, field := range fields {
		name, value, _ := strings.Cut(field, ": ")
		request.Header.Add(name, value)
	}
	conn, err := net.Dial("tcp", f.address)
	if err != nil {
		f.t.Fatal(err)
	}
	defer f.unfinished.wait(f.t, conn)
	defer conn.Close()
	transport := &http.Transport{Protocols: onlyHTTP2(), DialContext: func(context.Context, string, string) (net.Conn, error) { return conn, nil }}
	client, err := transport.NewClientConn(f.t.Context(), "http", f.address)
	if err != nil {
		f.t.Fatal(err)
	}
	response, err := client.RoundTrip(request)
	if err != nil {
		return err.Error()
	}
	defer response.Body.Close()
	if _, err := io.Copy(io.Discard, response.Body); err != nil {
		return err.Error()
	}
	get := func(name string) string { return cmp.Or(response.Trailer.Get(name), response.Header.Get(name)) }
	return get("Grpc-Status") + " " + get("Grpc-Message")
}

// A client's deadline ends its call with DEADLINE_EXCEEDED, and is no failure of the backend.
func TestGRPCDeadline(t *testing.T) {
	t.Parallel()
	f := start(t, "")
	backend := serveHTTP2(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/grpc")
		switch r.URL.Path {
		case "/fine":
			w.Header().Set("Grpc-Status", "0")
			w.Header().Set("Grpc-Message", r.Header.Get("Grpc-Timeout"))
			return
		case "/head":
			http.NewResponseController(w).Flush()
		}
		<-r.Context().Done()
	})
	f.put("gateway/clusters/c", `{"destinations":{"a":"`+backend+`"},"health":{"passive":{"consecutiveFailures":1,"maxEjectedPercent":100}},"resilience":{"circuitBreaker":{}}}`)
	f.put("gateway/routes/r", `{"path":"/{**r}","cluster":"c"}`)
	f.put("gateway/routes/held", `{"path":"/held","backends":["`+testutil.RefusingURL()+`"],"hold":"1m"}`)
	f.put("gateway/routes/own", `{"path":"/own","backends":["`+backend+`"],"timeout":"20ms"}`)
	endless, writer := io.Pipe()
	defer writer.Close()
	for _, test := range []struct {
		path, timeout string
		body          io.Reader
		want          string
	}{
		{"/silent", "50m", nil, "4 deadline_exceeded: "},
		{"/silent", "50m", endless, "4 deadline_exceeded: "},
		{"/head", "200m", nil, "4 deadline_exceeded: "},
		{"/held", "50m", nil, "4 deadline_exceeded: "},
		{"/fine", "0n", nil, "4 deadline_exceeded: "},
		{"/own", "1H", nil, "4 timeout: "},
		{"/fine", "99999999H", nil, "0 99999999H"},
		{"/fine", "soon", nil, "0 soon"},
	} {
		if got := f.grpcStatus(test.path, test.body, "Grpc-Timeout: "+test.timeout); !strings.HasPrefix(got, test.want) {
			t.Errorf("%s within %s: got %q, want %q", test.path, test.timeout, got, test.want)
		}
		if c, _ := f.gateway.Table().Cluster("c"); c.Breaker.Failures > 0 || c.Destinations[0].Health == "ejected" {
			t.Fatalf("%s within %s counts as a failure: %+v, %+v", test.path, test.timeout, c.Breaker, c.Destinations)
		}
	}
}

// resetting starts a backend that resets each stream with the code in its path.
func resetting(t *testing.T) (address string) {
	return tcp(t, func(conn net.Conn) {
		if _, err := io.ReadFull(conn, make([]byte, len(http2.ClientPreface))); err != nil {
			return
		}
		framer := http2.NewFramer(conn, conn)
		framer.ReadMetaHeaders = hpack.NewDecoder(4096, nil)
		framer.WriteSettings()
		for frame, err := framer.ReadFrame(); err == nil; frame, err = framer.ReadFrame() {
			if head, ok := frame.(*http2.MetaHeadersFrame); ok {
				code, _ := strconv.Atoi(head.PseudoValue("path")[1:])
				framer.WriteRSTStream(head.StreamID, http2.ErrCode(code))
			}
		}
	})
}

func TestGRPCStatusOfResets(t *testing.T) {
	t.Parallel()
	f := start(t, "")
	f.put("gateway/routes/r", route("/{**r}", resetting(t)))
	for code, want := range map[http2.ErrCode]string{
		http2.ErrCodeNo: "13", http2.ErrCodeInternal: "13", http2.ErrCodeFlowControl: "13", http2.ErrCodeCancel: "1",
		http2.ErrCodeEnhanceYourCalm: "8", http2.ErrCodeInadequateSecurity: "7", 99: "13",
	} {
		if got := f.grpcStatus("/"+strconv.Itoa(int(code)), bytes.NewReader([]byte("x"))); !strings.HasPrefix(got, want+" bad_response: ") {
			t.Errorf("%v: got %q, want the status %s", code, got, want)
		}
	}
}

func TestGRPCStatusOfRefusals(t *testing.T) {
	t.Parallel()
	f := start(t, "")
	login := serve(t, func(w http.ResponseWriter, r *http.Request) { http.Redirect(w, r, "/login", http.StatusFound) })
	f.put("gateway/routes/get", `{"path":"/get","methods":["GET"],"respond":{"body":"x"}}`)
	f.put("gateway/routes/auth", `{"path":"/auth","forwardAuth":{"url":"`+login+`"},"respond":{"body":"x"}}`)
	for path, want := range map[string]string{"/get": "12 method_not_allowed: ", "/auth": "16 forward_auth_refused"} {
		if got := f.grpcStatus(path, nil); !strings.HasPrefix(got, want) {
			t.Errorf("%s: got %q, want %q", path, got, want)
		}
	}
	x := new(exchange.Exchange)
	x.Request.Method, x.Request.Protocol = "POST", "2"
	x.Request.Fields.Add("Content-Type", []byte("application/grpc"))
	f.gateway.Refuse(x, exchange.Problem{Status: 431, Code: "head_too_large"})
	if got := string(x.Response.Fields.Get("Grpc-Status")); got != "8" {
		t.Errorf("a head that is too large: got %q, want 8", got)
	}
	x.Finish(nil)
}
