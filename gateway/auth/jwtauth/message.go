package jwtauth

import (
	"context"
	"errors"
	"strings"

	"github.com/golang-jwt/jwt/v5"

	"grapevine/gateway/exchange"
)

// VerifyMessage checks a provider's signed message to a client, such as a logout token, and returns its claims. Unlike an
// access token, it may have any type and need not expire. The error contains no text of the token.
func (c *Checker) VerifyMessage(ctx context.Context, provider, token, audience string) (map[string]any, error) {
	message, err := c.find(provider).verifyFor(ctx, token, audience, (*verifier).verifyMessage)
	switch {
	case errors.Is(err, errNoKeys):
		return nil, err
	case err != nil:
		reason := strings.TrimSuffix(reasonOf(err), ".")
		return nil, errors.New(strings.ToLower(reason[:1]) + reason[1:])
	}
	return message.Claims, nil
}

func (v *verifier) verifyMessage(text, audience string) (*exchange.Identity, error) {
	if v.keys == nil {
		return nil, errUnknownKey
	}
	if len(text) > maxIDToken {
		return nil, errTooLong
	}
	parser := jwt.NewParser(jwt.WithValidMethods(v.algorithms()), jwt.WithAudience(audience), jwt.WithLeeway(v.skew), jwt.WithJSONNumber())
	token, err := parser.Parse(text, func(token *jwt.Token) (any, error) {
		if _, critical := token.Header["crit"]; critical {
			return nil, errCritical
		}
		return v.keys(token)
	})
	if v.lacksKey(token, err) {
		return nil, errUnknownKey
	}
	if err == nil {
		err = v.checkIssuer(token)
	}
	if err != nil {
		return nil, err
	}
	normalizeSubject(token.Claims.(jwt.MapClaims))
	return &exchange.Identity{Claims: token.Claims.(jwt.MapClaims)}, nil
}
