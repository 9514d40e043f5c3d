package login

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"mime"
	"net/http"
	"slices"
	"strings"

	"golang.org/x/oauth2"

	"grapevine/gateway/auth/keyset"
	"grapevine/gateway/exchange"
	"grapevine/internal/base/userinput"
)

// protocolClaims are claims of an ID token that only its verification needs.
var protocolClaims = []string{"at_hash", "c_hash", "s_hash", "nonce", "exp", "iat", "nbf", "jti"}

// loginClaims describe the login. The userinfo endpoint can't replace them.
var loginClaims = []string{"iss", "sub", "aud", "azp", "sid", "auth_time", "acr", "amr"}

// setClaims gives a session the claims that it keeps, and the granted scopes. identity is from the ID token, which is
// optional in a renewal (OpenID Connect Core §12.2). After an error, the session has its previous claims.
func (s *Sessions) setClaims(ctx context.Context, p *provider, d *keyset.Document, to *session, token *oauth2.Token, identity *exchange.Identity) error {
	var stale, fromInfo []string
	if identity == nil {
		identity, stale = to.identity, to.FromUserinfo
	}
	claims := maps.Clone(identity.Claims)
	for _, name := range stale {
		delete(claims, name)
	}
	if id, ok := claims["sid"].(string); ok {
		to.SID = id
	}
	if p.Userinfo {
		info, err := s.userinfo(ctx, p, d, token.AccessToken, identity.Subject)
		if err != nil {
			return err
		}
		for name, value := range info {
			if !slices.Contains(loginClaims, name) && p.keeps(name) {
				claims[name], fromInfo = value, append(fromInfo, name)
			}
		}
	}
	maps.DeleteFunc(claims, func(name string, _ any) bool { return !p.keeps(name) })
	granted, _ := token.Extra("scope").(string)
	switch {
	case granted != "":
	case to.identity != nil: // unchanged (RFC 6749 §6)
		granted = strings.Join(to.Scopes, " ")
	default: // all requested scopes (RFC 6749 §5.1)
		granted = strings.Join(p.Scopes, " ")
	}
	to.Scopes = slices.Compact(slices.Sorted(strings.FieldsSeq(strings.ToLower(granted))))
	to.FromUserinfo, to.identity = fromInfo, p.identity(to, claims)
	return nil
}

// keeps reports whether sessions keep a claim. A nested claim such as realm_access.roles keeps the whole object.
func (p *provider) keeps(name string) bool {
	chosen := len(p.Claims) == 0 || name == "sub" || slices.ContainsFunc(p.Claims, func(each string) bool {
		return each == name || strings.HasPrefix(each, name+".")
	})
	return chosen && !slices.Contains(protocolClaims, name)
}

// userinfo returns a user's claims from the userinfo endpoint (OpenID Connect Core §5.3).
func (s *Sessions) userinfo(ctx context.Context, p *provider, d *keyset.Document, token, subject string) (claims map[string]any, err error) {
	if d.UserinfoEndpoint == "" {
		return nil, errors.New("the provider's metadata has no userinfo_endpoint: remove login.userinfo")
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, d.UserinfoEndpoint, nil)
	if err != nil {
		return nil, err
	}
	request.Header.Set("Authorization", "Bearer "+token)
	request.Header.Set("Accept", "application/json, application/jwt")
	response, err := p.http.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	if status := response.StatusCode; status != http.StatusOK {
		err := fmt.Errorf("the userinfo endpoint responded with %d", status)
		if status == http.StatusUnauthorized || status == http.StatusForbidden {
			return nil, rejection{err}
		}
		return nil, err
	}
	body, err := userinput.ReadAll(response.Body, maxClaims)
	if err != nil {
		return nil, fmt.Errorf("the response of the userinfo endpoint: %w", err)
	}
	if kind, _, _ := mime.ParseMediaType(response.Header.Get("Content-Type")); kind == "application/jwt" {
		claims, err = s.verifier.VerifyMessage(ctx, p.Name, string(bytes.TrimSpace(body)), p.ClientID)
	} else {
		decoder := json.NewDecoder(bytes.NewReader(body))
		decoder.UseNumber()
		if decoder.Decode(&claims) != nil {
			err = errors.New("is no JSON object")
		}
	}
	if err != nil {
		return nil, fmt.Errorf("the response of the userinfo endpoint: %w", err)
	}
	if fmt.Sprint(claims["sub"]) != subject { // some providers send a number
		return nil, rejection{errors.New("the userinfo endpoint describes another user than the ID token")}
	}
	return claims, nil
}
