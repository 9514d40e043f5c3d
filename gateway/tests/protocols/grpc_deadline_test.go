package protocols_test

import (
	"bytes"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"

	"grapevine/gateway/exchange"
	"grapevine/gateway/gatewaytest"
	"grapevine/internal/testing/testutil"
)

// A client's deadline ends its call with DEADLINE_EXCEEDED, and is no failure of the backend.
func TestGRPCDeadline(t *testing.T) {
	t.Parallel()
	f := gatewaytest.Start(t, "")
	backend := gatewaytest.ServeHTTP2(t, func(w http.ResponseWriter, r *http.Request) {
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
	f.Put("gateway/clusters/c", `{"destinations":{"a":"`+backend+`"},"health":{"passive":{"consecutiveFailures":1,"maxEjectedPercent":100}},"resilience":{"circuitBreaker":{}}}`)
	f.Put("gateway/routes/r", `{"path":"/{**r}","cluster":"c"}`)
	f.Put("gateway/routes/held", `{"path":"/held","backends":["`+testutil.RefusingURL()+`"],"hold":"1m"}`)
	f.Put("gateway/routes/own", `{"path":"/own","backends":["`+backend+`"],"timeout":"20ms"}`)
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
		if got := f.GrpcStatus(test.path, test.body, "Grpc-Timeout: "+test.timeout); !strings.HasPrefix(got, test.want) {
			t.Errorf("%s within %s: got %q, want %q", test.path, test.timeout, got, test.want)
		}
		if c, _ := f.Gateway.Table().Cluster("c"); c.Breaker.Failures > 0 || c.Destinations[0].Health == "ejected" {
			t.Fatalf("%s within %s counts as a failure: %+v, %+v", test.path, test.timeout, c.Breaker, c.Destinations)
		}
	}
}

// resetting starts a backend that resets each stream with the code in its path.
func resetting(t *testing.T) (address string) {
	return gatewaytest.TCP(t, func(conn net.Conn) {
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
	f := gatewaytest.Start(t, "")
	f.Put("gateway/routes/r", gatewaytest.Route("/{**r}", resetting(t)))
	for code, want := range map[http2.ErrCode]string{
		http2.ErrCodeNo: "13", http2.ErrCodeInternal: "13", http2.ErrCodeFlowControl: "13", http2.ErrCodeCancel: "1",
		http2.ErrCodeEnhanceYourCalm: "8", http2.ErrCodeInadequateSecurity: "7", 99: "13",
	} {
		if got := f.GrpcStatus("/"+strconv.Itoa(int(code)), bytes.NewReader([]byte("x"))); !strings.HasPrefix(got, want+" bad_response: ") {
			t.Errorf("%v: got %q, want the status %s", code, got, want)
		}
	}
}

func TestGRPCStatusOfRefusals(t *testing.T) {
	t.Parallel()
	f := gatewaytest.Start(t, "")
	login := gatewaytest.Serve(t, func(w http.ResponseWriter, r *http.Request) { http.Redirect(w, r, "/login", http.StatusFound) })
	f.Put("gateway/routes/get", `{"path":"/get","methods":["GET"],"respond":{"body":"x"}}`)
	f.Put("gateway/routes/auth", `{"path":"/auth","forwardAuth":{"url":"`+login+`"},"respond":{"body":"x"}}`)
	for path, want := range map[string]string{"/get": "12 method_not_allowed: ", "/auth": "16 forward_auth_refused"} {
		if got := f.GrpcStatus(path, nil); !strings.HasPrefix(got, want) {
			t.Errorf("%s: got %q, want %q", path, got, want)
		}
	}
	x := new(exchange.Exchange)
	x.Request.Method, x.Request.Protocol = "POST", "2"
	x.Request.Fields.Add("Content-Type", []byte("application/grpc"))
	f.Gateway.Refuse(x, exchange.Problem{Status: 431, Code: "head_too_large"})
	if got := string(x.Response.Fields.Get("Grpc-Status")); got != "8" {
		t.Errorf("a head that is too large: got %q, want 8", got)
	}
	x.Finish(nil)
}
