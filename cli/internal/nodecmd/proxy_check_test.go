package nodecmd

import (
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"grapevine/gateway/spec"
)

// If the scheme of a backend is wrong, agent proxy prints the correct address. If the backend's certificate is not
// accepted, agent proxy prints how to accept it.
func TestCheckBackend(t *testing.T) {
	plain := httptest.NewServer(http.NotFoundHandler())
	defer plain.Close()
	secure := httptest.NewUnstartedServer(http.NotFoundHandler())
	secure.Config.ErrorLog = log.New(io.Discard, "", 0)
	secure.StartTLS()
	defer secure.Close()
	http, https := plain.Listener.Addr().String(), secure.Listener.Addr().String()
	for backend, want := range map[string]string{
		"http://" + http:   "",
		"https://" + http:  http + " does not speak HTTPS: write http://" + http + " if it speaks HTTP",
		"http://" + https:  https + " speaks HTTPS, not HTTP: write https://" + https,
		"https://" + https: "https://" + https + " has a certificate that is not accepted (x509: ",
	} {
		if got := CheckBackend(t.Context(), spec.Address(backend)); !strings.HasPrefix(got, want) || want == "" && got != "" {
			t.Errorf("%s: %q, want %q", backend, got, want)
		}
	}
}

func TestUnknownHostOfBackend(t *testing.T) {
	err := &net.OpError{Op: "dial", Err: &net.DNSError{Err: "no such host", Name: "shop.invalid", IsNotFound: true}}
	want := "http://shop.invalid:80: there is no host with the name shop.invalid: check the name"
	if got := backendProblem("http://shop.invalid:80", err); got != want {
		t.Errorf("%q, want %q", got, want)
	}
}
