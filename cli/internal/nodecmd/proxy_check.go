package nodecmd

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"time"

	"grapevine/cli/internal/command"
	"grapevine/gateway/spec"
)

// connectTimeout is the time limit for connecting to a backend. The whole request may take twice as long.
const connectTimeout = 5 * time.Second

// checkBackends prints a message for each backend that can't receive requests.
func checkBackends(ctx context.Context, p *command.Program, backends []spec.Address) {
	for _, backend := range backends {
		if problem := CheckBackend(ctx, backend); problem != "" && ctx.Err() == nil {
			fmt.Fprintln(p.Stderr, command.Printable(problem))
		}
	}
}

// CheckBackend returns a message that says why a backend can't receive requests, and what to do. It returns "" if it finds
// no problem.
func CheckBackend(ctx context.Context, backend spec.Address) string {
	status, err := head(ctx, backend)
	if problem := backendProblem(backend, err); problem != "" {
		return problem
	}
	// An HTTPS server that gets an HTTP request closes the connection or responds with status 400.
	rest, plain := strings.CutPrefix(string(backend), "http://")
	if !plain || backend.URL().Port() == "" || err == nil && status != http.StatusBadRequest {
		return ""
	}
	if _, err := head(ctx, spec.Address("https://"+rest)); err == nil || errors.As(err, new(*tls.CertificateVerificationError)) {
		return fmt.Sprintf("%s speaks HTTPS, not HTTP: write https://%s", rest, rest)
	}
	return ""
}

func backendProblem(backend spec.Address, err error) string {
	var name *net.DNSError
	var connection *net.OpError
	var certificate *tls.CertificateVerificationError
	switch {
	case errors.As(err, &name) && name.IsNotFound:
		return fmt.Sprintf("%s: there is no host with the name %s: check the name", backend, name.Name)
	case errors.As(err, &connection) && connection.Op == "dial":
		return fmt.Sprintf("%s accepts no connections (%v): start the service; until then, clients get status 503", backend, command.RootCause(err))
	case errors.As(err, new(tls.RecordHeaderError)):
		address := backend.URL().Host
		return fmt.Sprintf("%s does not speak HTTPS: write http://%s if it speaks HTTP", address, address)
	case errors.As(err, &certificate):
		reason, _, _ := strings.Cut(certificate.Err.Error(), " (possibly because of")
		return fmt.Sprintf("%s has a certificate that is not accepted (%s): to accept it, write a configuration file with \"agent init\", and set tls.ca in a cluster", backend, reason)
	}
	return ""
}

// head sends a HEAD request and returns the status of the response.
func head(ctx context.Context, backend spec.Address) (status int, err error) {
	ctx, cancel := context.WithTimeout(ctx, 2*connectTimeout)
	defer cancel()
	url, dial := command.DialerOf(backend, &net.Dialer{Timeout: connectTimeout})
	request, err := http.NewRequestWithContext(ctx, http.MethodHead, url, nil)
	if err != nil {
		return 0, err
	}
	transport := http.Transport{DialContext: dial, DisableKeepAlives: true}
	response, err := transport.RoundTrip(request)
	if err != nil {
		return 0, err
	}
	return response.StatusCode, response.Body.Close()
}
