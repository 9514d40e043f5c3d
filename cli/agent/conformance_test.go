package main

import (
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/interop"
	testgrpc "google.golang.org/grpc/interop/grpc_testing"
)

// conformanceTools is the directory with h2spec and the client of the gRPC interoperability tests. `make conformance`
// builds them.
var conformanceTools = os.Getenv("GRAPEVINE_CONFORMANCE")

// grpcCases are the gRPC interoperability tests that work without a cloud account.
var grpcCases = []string{
	"empty_unary", "large_unary", "client_streaming", "server_streaming", "ping_pong", "empty_stream", "timeout_on_sleeping_server",
	"cancel_after_begin", "cancel_after_first_response", "status_code_and_message", "special_status_message", "custom_metadata",
	"unimplemented_method", "unimplemented_service",
}

func startForConformance(t *testing.T) (p *process, secure *backendTLS, plainPort, securePort string) {
	if conformanceTools == "" {
		t.Skip("run make conformance")
	}
	secure = newBackendTLS(t)
	p = startAgent(t, t.TempDir(), "--https", "127.0.0.1:0", "--cert", secure.certFile, "--key", secure.keyFile)
	p.put("config/timeouts", `{"connect":"2m","timeout":"2m"}`)
	return p, secure, portOf(p.proxy), portOf(p.awaitStatus().Listeners.HTTPS)
}

// A running agent passes h2spec, with and without TLS.
func TestH2spec(t *testing.T) {
	t.Parallel()
	p, _, plainPort, securePort := startForConformance(t)
	// Many cases send an invalid frame on a stream whose request is incomplete. An earlier response would end the stream,
	// and the frame would be ignored (RFC 9113 §5.1). So the response waits for the end of the request.
	hello := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		io.Copy(io.Discard, r.Body)
		io.WriteString(w, "hello")
	}))
	t.Cleanup(hello.Close)
	p.put("routes/hello", fmt.Sprintf(`{"path":"/","backends":[%q]}`, hello.URL))
	t.Run("h2spec", func(t *testing.T) { h2spec(t, h2specPlain, "-p", plainPort) })
	t.Run("h2spec with TLS", func(t *testing.T) { h2spec(t, nil, "-p", securePort, "-t", "-k") })
}

// A running agent passes gRPC's interoperability tests, with and without TLS on both sides and through tunnels.
func TestGRPCConformance(t *testing.T) {
	p, secure, plainPort, securePort := startForConformance(t)
	held := make(heldCalls)
	hold := grpc.StreamInterceptor(held.intercept)
	backend, n := startGRPC(t, hold), &clusterNode{process: p}
	p.put("clusters/plain", fmt.Sprintf(`{"destinations":{"a":"http://%s"}}`, backend))
	p.put("clusters/secure", secure.cluster(startGRPC(t, hold, grpc.Creds(credentials.NewServerTLSFromCert(&secure.certificate)))))
	wrapTunnel(t, n, "program", "/program", "--address", "http://"+backend)
	startTunnel(t, "handler", "/handler", newGRPCServer(hold), n)
	awaitServing(t, []*clusterNode{n}, 2)
	clients := map[string][]string{
		"gRPC":          {"-server_host", "127.0.0.1", "-server_port", plainPort},
		"gRPC with TLS": {"-server_host", "127.0.0.1", "-server_port", securePort, "-use_tls", "-use_test_ca", "-ca_file", secure.certFile},
	}
	trusted, err := credentials.NewClientTLSFromFile(secure.certFile, "")
	if err != nil {
		t.Fatal(err)
	}
	connections := map[string]*grpc.ClientConn{
		"gRPC":          dialGRPC(t, plainPort, insecure.NewCredentials()),
		"gRPC with TLS": dialGRPC(t, securePort, trusted),
	}
	for to, route := range map[string]string{
		"to a backend":                  `"cluster":"plain"`,
		"to a backend with retry":       `"cluster":"plain","retry":{"attempts":2,"on":["connect","reset","503"]}`,
		"to a backend with TLS":         `"cluster":"secure"`,
		"through a tunnel to a program": `"cluster":"program"`,
		"through a tunnel to a handler": `"cluster":"handler"`,
	} {
		// The timeouts are longer than the test waits, so only a client can cancel a call.
		p.put("routes/grpc", `{"path":"/{**method}","timeout":"1h","idleTimeout":"1h",`+route+`}`)
		for from, flags := range clients {
			t.Run(from+" "+to, func(t *testing.T) {
				// The end of an empty stream races with its head, so one run proves little.
				for _, test := range slices.Concat(grpcCases, slices.Repeat([]string{"empty_stream"}, 10)) {
					tool(t, "client", append(flags, "-test_case", test)...)
				}
				t.Run("cancel during the request", func(t *testing.T) { held.checkCancellation(t, connections[from], false) })
				t.Run("cancel after the request", func(t *testing.T) { held.checkCancellation(t, connections[from], true) })
			})
		}
	}
}

// h2specPlain are the cases of h2spec that may fail without TLS.
var h2specPlain = []string{
	// It expects no response. But the port also serves HTTP/1.1, so the gateway responds with 400.
	"http2/3.5: Sends invalid connection preface",
}

// h2spec runs all cases of h2spec in strict mode.
func h2spec(t *testing.T, mayFail []string, flags ...string) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "report.xml")
	flags = append(flags, "--strict", "--host", "127.0.0.1", "--junit-report", file)
	output, _ := exec.CommandContext(t.Context(), filepath.Join(conformanceTools, "h2spec"), flags...).CombinedOutput() // it fails if a case fails
	var report struct {
		Cases []struct {
			Section  string   `xml:"package,attr"`
			Name     string   `xml:"classname,attr"`
			Failures []string `xml:"failure"`
			Errors   []string `xml:"error"`
			Skipped  []string `xml:"skipped"`
		} `xml:"testsuite>testcase"`
	}
	data, err := os.ReadFile(file)
	if err := errors.Join(err, xml.Unmarshal(data, &report)); err != nil || len(report.Cases) != 146 {
		t.Fatalf("%d of 146 cases, %v:\n%s", len(report.Cases), err, output)
	}
	for _, c := range report.Cases {
		name, faults := c.Section+": "+c.Name, slices.Concat(c.Failures, c.Errors, c.Skipped)
		if len(faults) > 0 && !slices.Contains(mayFail, name) {
			t.Errorf("%s: failed or skipped: %q", name, faults)
		}
	}
}

func tool(t *testing.T, name string, flags ...string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	if output, err := exec.CommandContext(ctx, filepath.Join(conformanceTools, name), flags...).CombinedOutput(); err != nil {
		t.Errorf("%s %v: %v\n%s", name, flags, err, output)
	}
}

func newGRPCServer(options ...grpc.ServerOption) *grpc.Server {
	server := grpc.NewServer(options...)
	testgrpc.RegisterTestServiceServer(server, interop.NewTestServer())
	return server
}

// startGRPC starts a gRPC server with the test service that the gRPC project's interoperability client calls.
func startGRPC(t *testing.T, options ...grpc.ServerOption) (address string) {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := newGRPCServer(options...)
	served := make(chan error, 1)
	go func() { served <- server.Serve(listener) }()
	t.Cleanup(func() {
		server.Stop()
		if err := <-served; err != nil {
			t.Error(err)
		}
	})
	return listener.Addr().String()
}
