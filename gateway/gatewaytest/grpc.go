package gatewaytest

import (
	"cmp"
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// GrpcStatus sends a call with further header lines, and returns its status and message once the gateway has finished it.
func (f *Fixture) GrpcStatus(path string, body io.Reader, fields ...string) string {
	f.T.Helper()
	request, err := http.NewRequestWithContext(f.T.Context(), "POST", "http://"+f.Address+path, body)
	if err != nil {
		f.T.Fatal(err)
	}
	request.Header.Set("Content-Type", "application/grpc")
	for _, field := range fields {
		name, value, _ := strings.Cut(field, ": ")
		request.Header.Add(name, value)
	}
	conn, err := net.Dial("tcp", f.Address)
	if err != nil {
		f.T.Fatal(err)
	}
	defer f.Unfinished.Wait(f.T, conn)
	defer conn.Close()
	transport := &http.Transport{Protocols: OnlyHTTP2(), DialContext: func(context.Context, string, string) (net.Conn, error) { return conn, nil }}
	client, err := transport.NewClientConn(f.T.Context(), "http", f.Address)
	if err != nil {
		f.T.Fatal(err)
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

// OnlyHTTP2 selects HTTP/2 with and without TLS.
func OnlyHTTP2() *http.Protocols {
	p := new(http.Protocols)
	p.SetHTTP2(true)
	p.SetUnencryptedHTTP2(true)
	return p
}

// ServeHTTP2 starts a backend that supports only HTTP/2 without TLS, like most gRPC servers.
func ServeHTTP2(t *testing.T, handler http.HandlerFunc) (address string) {
	t.Helper()
	server := httptest.NewUnstartedServer(handler)
	server.Config.Protocols = OnlyHTTP2()
	server.Start()
	t.Cleanup(func() {
		server.CloseClientConnections()
		server.Close()
	})
	return server.URL
}

// GrpcClient returns a client that uses only HTTP/2.
func GrpcClient(t *testing.T) *http.Client {
	transport := &http.Transport{Protocols: OnlyHTTP2()}
	t.Cleanup(transport.CloseIdleConnections)
	return &http.Client{Transport: transport, Timeout: WaitTimeout}
}

// Call sends a gRPC call with this body. It returns when the head of the response has arrived.
func (f *Fixture) Call(ctx context.Context, client *http.Client, path string, body io.Reader) (*http.Response, error) {
	request, err := http.NewRequestWithContext(ctx, "POST", "http://"+f.Address+path, body)
	if err != nil {
		f.T.Fatal(err)
	}
	request.Header.Set("Content-Type", "application/grpc+proto")
	request.Header.Set("TE", "trailers")
	return client.Do(request)
}

func (f *Fixture) MustCall(client *http.Client, path string, body io.Reader) (response *http.Response, got string) {
	f.T.Helper()
	response, err := f.Call(f.T.Context(), client, path, body)
	if err != nil {
		f.T.Fatal(err)
	}
	defer response.Body.Close()
	b, err := io.ReadAll(response.Body)
	if err != nil {
		f.T.Fatal(err)
	}
	return response, string(b)
}

const Trailer = http.TrailerPrefix
