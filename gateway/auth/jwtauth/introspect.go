package jwtauth

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"grapevine/gateway/auth/keyset"
	"grapevine/gateway/exchange"
	"grapevine/gateway/spec"
)

// maxIntrospection is the maximum size of a response, in bytes.
const maxIntrospection = 64 << 10

var (
	errRevoked = errors.New("the provider says that the token is not active")
	// errUnconfirmed means that the provider did not say whether the token is active.
	errUnconfirmed = errors.New("the provider did not confirm the token")
	errNoEndpoint  = errors.New("the provider has no introspection endpoint: set introspection.endpoint")
	errNoSecret    = errors.New("the secret is empty, or this gateway has no access to it")
)

// introspector asks a provider whether tokens are still active (RFC 7662).
type introspector struct {
	introspection
	provider string
	client   *http.Client
	logger   *slog.Logger
	// otherMethod is set if the provider accepts the secret only in the other place than its metadata says.
	otherMethod atomic.Bool

	mu      sync.Mutex // guards problem
	problem string     // of the last request, or ""
}

// introspection contains the settings of an introspector.
type introspection struct {
	settings   *spec.Introspection
	connection keyset.Provider
	secret     string // "": unknown
}

func newIntrospector(provider string, settings introspection, logger *slog.Logger) *introspector {
	client, err := settings.connection.Client()
	if err != nil { // the certificate authorities are not valid
		client = &http.Client{Transport: failing{err}}
	}
	return &introspector{introspection: settings, provider: provider, client: client, logger: logger}
}

// failing is a transport that can't be used.
type failing struct{ error }

func (f failing) RoundTrip(*http.Request) (*http.Response, error) { return nil, f.error }

// appliesTo reports whether the provider must be asked about the caller's token. i may be nil.
func (i *introspector) appliesTo(caller *exchange.Identity) bool {
	return i != nil && slices.ContainsFunc(i.settings.Scopes, func(guarded string) bool {
		return slices.ContainsFunc(caller.Scopes, func(scope string) bool { return strings.EqualFold(guarded, scope) })
	})
}

// introspectionResult is what a provider says about a token.
type introspectionResult struct {
	Active  bool `json:"active"`
	Binding any  `json:"cnf"` // RFC 8705 §3.2
}

// confirm returns an error unless the provider says that the token is active, and otherwise its binding. d may be nil.
func (i *introspector) confirm(ctx context.Context, d *keyset.Document, token []byte) (cnf any, err error) {
	said, err := i.ask(ctx, d, token)
	if ctx.Err() != nil {
		return nil, errUnconfirmed // the client has left
	}
	i.report(err)
	switch {
	case err != nil:
		return nil, errUnconfirmed
	case !said.Active:
		return nil, errRevoked
	}
	return said.Binding, nil
}

// ask returns what the provider says. Its errors contain no text of the request or the response. d may be nil.
func (i *introspector) ask(ctx context.Context, d *keyset.Document, token []byte) (said introspectionResult, err error) {
	endpoint, offered := string(i.settings.Endpoint), false
	if d != nil {
		endpoint, offered = cmp.Or(endpoint, d.IntrospectionEndpoint), d.IntrospectionSecretInBody || d.IntrospectionEndpoint == "" && d.SecretInBody
	}
	switch {
	case endpoint == "":
		return said, errNoEndpoint
	case i.secret == "":
		return said, fmt.Errorf("%s: %w", i.settings.ClientSecret, errNoSecret)
	}
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(time.Duration(i.settings.Timeout), spec.DefaultIntrospectionTimeout))
	defer cancel()
	other := i.otherMethod.Load()
	said, err = i.post(ctx, endpoint, token, offered != other)
	first, ok := errors.AsType[*statusError](err)
	if !ok || !first.mayConcernClient() {
		return said, err
	}
	said, err = i.post(ctx, endpoint, token, offered == other)
	if err == nil {
		i.otherMethod.Store(!other)
	} else if second, ok := errors.AsType[*statusError](err); ok && second.refusesClient {
		err = first // it may be from the right method, and then says more
	}
	return said, err
}

// statusError is a response with another status than 200.
type statusError struct {
	status int
	// refusesClient means that the provider says that it doesn't accept the client or its secret (RFC 6749 §5.2).
	refusesClient bool
}

func (e *statusError) Error() string { return fmt.Sprintf("the response has status %d", e.status) }

// mayConcernClient includes every 400, which some providers send if the secret is not where they look for it.
func (e *statusError) mayConcernClient() bool {
	return e.refusesClient || e.status == http.StatusBadRequest
}

// post sends one request, with the client's secret in the body or in a header (RFC 6749 §2.3.1).
func (i *introspector) post(ctx context.Context, endpoint string, token []byte, inBody bool) (said introspectionResult, err error) {
	form := url.Values{"token": {string(token)}, "token_type_hint": {"access_token"}}
	if inBody {
		form.Set("client_id", i.settings.ClientID)
		form.Set("client_secret", i.secret)
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, endpoint, strings.NewReader(form.Encode()))
	if err != nil {
		return said, errors.New("the endpoint is not a URL")
	}
	request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	request.Header.Set("Accept", "application/json")
	if !inBody {
		request.SetBasicAuth(url.QueryEscape(i.settings.ClientID), url.QueryEscape(i.secret))
	}
	response, err := i.client.Do(request)
	if err != nil {
		if ctx.Err() != nil {
			return said, errors.New("no response in time")
		}
		return said, errors.New("the request failed")
	}
	defer response.Body.Close()
	var answer struct {
		introspectionResult
		Error any `json:"error"`
	}
	body, err := io.ReadAll(io.LimitReader(response.Body, maxIntrospection))
	switch valid, status := err == nil && json.Unmarshal(body, &answer) == nil, response.StatusCode; {
	case status != http.StatusOK:
		return said, &statusError{status, status == http.StatusUnauthorized || status == http.StatusForbidden ||
			answer.Error == "invalid_client" || answer.Error == "unauthorized_client"}
	case !valid:
		return said, errors.New("the response is not valid")
	}
	return answer.introspectionResult, nil
}

// report logs a problem when it begins, changes and ends.
func (i *introspector) report(err error) {
	problem := ""
	if err != nil {
		problem = err.Error()
	}
	i.mu.Lock()
	defer i.mu.Unlock()
	switch {
	case problem == i.problem:
		return
	case problem == "":
		i.logger.Info("the provider confirms tokens again", "provider", i.provider)
	default:
		i.logger.Warn("the provider does not confirm tokens; requests with them get 503", "provider", i.provider, "err", problem)
	}
	i.problem = problem
}
