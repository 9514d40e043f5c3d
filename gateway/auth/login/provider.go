package login

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"sync/atomic"
	"time"
	"unicode"

	"golang.org/x/oauth2"

	"grapevine/gateway/auth/keyset"
	"grapevine/gateway/exchange"
)

// provider is a provider in use.
type provider struct {
	Provider
	// purpose identifies the provider and the client in the encryption of cookies. If one of these settings changes,
	// existing cookies become invalid, and the sessions end.
	purpose string
	http    *http.Client // nil if the certificate authorities are invalid
	// style is how the provider has last accepted the client's secret, or oauth2.AuthStyleAutoDetect.
	style atomic.Int32
	// origin is the origin of the last login on this node, or nil.
	origin atomic.Pointer[string]
	// hung is set if the last renewal took longer than requestTimeout.
	hung atomic.Bool
	// warned is when a failed renewal was last logged, in seconds since 1970.
	warned atomic.Int64
}

// Purposes of cookies, which follow the purpose of the provider.
const (
	purposeSession = "session"
	purposeAttempt = "login"
	purposeHint    = "hint"
	purposeState   = "state"
)

func (s *Sessions) newProvider(settings Provider) *provider {
	p := &provider{Provider: settings}
	p.purpose = strings.Join([]string{"grapevine login", p.Name, p.Issuer.Authority, p.ClientID, ""}, "\x00")
	if client, err := p.Issuer.Client(); err == nil {
		client.Transport.(*http.Transport).DisableKeepAlives = true // nobody would close the connections
		p.http = client
	}
	if s.transport != nil {
		p.http.Transport = s.transport
	}
	return p
}

// endpoints returns the endpoints of a provider, or nil if the gateway can't use them now. After the first start, it waits
// for them.
func (s *Sessions) endpoints(ctx context.Context, p *provider) *keyset.Document {
	if !p.isComplete() {
		return nil
	}
	document := s.documents.Get(p.Name, p.Issuer.Authority)
	if document == nil {
		ctx, cancel := context.WithTimeout(ctx, requestTimeout)
		defer cancel()
		if document, _ = s.fetch(ctx, p.Name); document != nil && document.Authority != p.Issuer.Authority { // the caller reports that there is none
			return nil
		}
	}
	if !hasLogin(document) {
		return nil
	}
	return document
}

// isComplete reports whether all settings are present that the gateway needs for requests to the provider.
func (p *provider) isComplete() bool {
	return p.http != nil && p.Issuer.Unreachable == "" && (p.ClientSecret == "" || p.Secret != "")
}

// hasLogin reports whether a provider's discovery document contains the endpoints for logins. d may be nil.
func hasLogin(d *keyset.Document) bool {
	return d != nil && d.AuthorizationEndpoint != "" && d.TokenEndpoint != ""
}

// config returns the OAuth client for the provider's endpoints.
func (p *provider) config(d *keyset.Document, style oauth2.AuthStyle) *oauth2.Config {
	return &oauth2.Config{
		ClientID: p.ClientID, ClientSecret: p.Secret, Scopes: p.Scopes,
		Endpoint: oauth2.Endpoint{AuthURL: d.AuthorizationEndpoint, TokenURL: d.TokenEndpoint, AuthStyle: style},
	}
}

// requestTimeout limits a request to a provider. Browsers wait for it.
const requestTimeout = 10 * time.Second

// context returns a context for requests to the provider. It doesn't end with the client's request, because the result of
// a request for tokens must not be lost.
func (p *provider) context(ctx context.Context) (context.Context, context.CancelFunc) {
	exchange.WillBlock(ctx)
	return context.WithTimeout(context.WithValue(context.WithoutCancel(ctx), oauth2.HTTPClient, p.http), requestTimeout)
}

// identify verifies the ID token in a provider's response. It returns nil if there is none.
func (s *Sessions) identify(ctx context.Context, p *provider, token *oauth2.Token) (*exchange.Identity, error) {
	id, _ := token.Extra("id_token").(string)
	if id == "" {
		return nil, nil
	}
	identity, err := s.verifier.Verify(ctx, p.Name, id, p.ClientID)
	if err != nil {
		return nil, err
	}
	if party, ok := identity.Claims["azp"].(string); ok && party != p.ClientID {
		return nil, errors.New("the ID token was issued to another client")
	}
	return identity, nil
}

// errorCode is the syntax of the codes that are logged.
var errorCode = regexp.MustCompile(`^[a-z_]{1,40}$`)

// codeOf returns the provider's error code, such as invalid_client. It never returns other text of the provider, which may
// contain secrets.
func codeOf(err error) string {
	refused, ok := errors.AsType[*oauth2.RetrieveError](err)
	switch {
	case !ok && errors.Is(err, context.DeadlineExceeded):
		return "timeout"
	case !ok && is[*url.Error](err):
		return "no_response"
	case !ok && is[invalidIDToken](err):
		return "invalid_id_token"
	case !ok:
		return "invalid_response"
	case errorCode.MatchString(refused.ErrorCode):
		return refused.ErrorCode
	case refused.Response.StatusCode == http.StatusUnauthorized: // RFC 6749 §5.2
		return "invalid_client"
	default:
		return "http_error"
	}
}

func is[E error](err error) bool {
	_, ok := errors.AsType[E](err)
	return ok
}

// maxReason is the maximum length of an error in the log, in characters. The limit is necessary, because an error
// may contain text from the provider.
const maxReason = 200

// describe returns the text of an error for the log. It contains only the status and the error code of a provider's
// response, because the rest may contain secrets.
func describe(err error) string {
	text := err.Error()
	if refused, ok := errors.AsType[*oauth2.RetrieveError](err); ok {
		text = strings.TrimSpace(fmt.Sprintf("the provider responded with %d %s", refused.Response.StatusCode, refused.ErrorCode))
	}
	printable := []rune(strings.Map(func(r rune) rune {
		if !unicode.IsPrint(r) {
			return -1
		}
		return r
	}, text))
	return string(printable[:min(len(printable), maxReason)])
}
