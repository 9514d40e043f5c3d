package jwtauth

import (
	"errors"
	"fmt"
	"regexp"

	"github.com/golang-jwt/jwt/v5"
)

// claimInError matches the errors of package jwt for missing and malformed claims, which have the name only in their text.
var claimInError = regexp.MustCompile(`\b(aud|exp|iss|nbf|sub) (claim is required|is invalid)`)

func invalidClaim(name string) error { return fmt.Errorf("%s is invalid", name) }

// failedClaim returns the name of the claim for which a token was refused, or "". It checks in the same order as reasonOf.
func failedClaim(err error) string {
	switch {
	case errors.Is(err, jwt.ErrTokenExpired):
		return "exp"
	case errors.Is(err, jwt.ErrTokenNotValidYet):
		return "nbf"
	case errors.Is(err, jwt.ErrTokenInvalidIssuer):
		return "iss"
	case errors.Is(err, jwt.ErrTokenInvalidAudience):
		return "aud"
	}
	if found := claimInError.FindStringSubmatch(err.Error()); found != nil {
		return found[1]
	}
	return ""
}
