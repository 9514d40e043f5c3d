package jwtauth

import (
	"fmt"
	"slices"

	"github.com/golang-jwt/jwt/v5"

	"grapevine/gateway/spec"
	"grapevine/internal/base/finding"
	"grapevine/internal/base/xslices"
)

// errNoAudience is the error for a token that has an audience, although neither its provider nor its route lists any. Such a
// token may be meant for another service, so RFC 7519 §4.1.3 demands its refusal.
var errNoAudience = fmt.Errorf("%w: the provider has none", jwt.ErrTokenInvalidAudience)

// errOtherClient is the error for a token without an audience whose client_id is not the provider's audience either.
var errOtherClient = fmt.Errorf("%w: neither aud nor client_id has it", jwt.ErrTokenInvalidAudience)

// checkAudience returns an error unless an access token is meant for the audience. "" and spec.AnyAudience accept all tokens. If a
// token names no audience, its client_id counts, because the access tokens of Amazon Cognito have only that.
func checkAudience(token *jwt.Token, audience string) error {
	if audience == "" || audience == spec.AnyAudience {
		return nil
	}
	claims := token.Claims.(jwt.MapClaims)
	if !namesAudience(claims) {
		if claims["client_id"] != audience {
			return errOtherClient
		}
		return nil
	}
	if named, _ := claims.GetAudience(); !slices.Contains(named, audience) {
		return jwt.ErrTokenInvalidAudience
	}
	return nil
}

// ListsAudiences reports whether the rule's claims list values for aud. If the provider has no audience, these values decide
// which tokens are accepted.
func (r *Rule) ListsAudiences() bool {
	return !r.GuardRefusesAudiences && slices.ContainsFunc(r.Claims, func(claim spec.Claim) bool {
		return claim.Type == "aud" && (claim.Value != "" || len(claim.AllowedValues) > 0)
	})
}

// lacksAudience reports whether the provider exists, and has no audience.
func (i *issuer) lacksAudience() bool {
	v := i.current.Load()
	return v != nil && v.settings.Audience == ""
}

// namesAudience reports whether a token has an audience. An empty claim aud, which some issuers write, counts as none.
func namesAudience(claims map[string]any) bool {
	audience := claims["aud"]
	if list, ok := audience.([]any); ok {
		return len(list) > 0
	}
	return audience != nil && audience != ""
}

// reportNoAudience raises the alarm for a request that was refused with errNoAudience.
func (i *issuer) reportNoAudience(route string) {
	if i.audienceRefusals.Extend() {
		i.logger.Warn("tokens that name an audience are refused", "provider", i.name, "route", route, "remedy", finding.AudienceMissing.Remedy)
	}
}

// reportOtherAudience logs the first of a series of tokens for another audience. The lines of the requests themselves may be
// suppressed among those of other invalid tokens.
func (i *issuer) reportOtherAudience(route, why string) {
	if i.otherAudiences.Extend() {
		i.logger.Warn("tokens for another audience are refused", "provider", i.name, "route", route, "cause", why)
	}
}

// Alarms returns an alarm for each provider that has recently refused a token for lack of an audience, and still has none.
func (c *Checker) Alarms() (alarms finding.Alarms) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for name, i := range xslices.ByKey(c.issuers) {
		if i.audienceRefusals.Active() && i.lacksAudience() {
			alarms.Add(finding.AudienceMissing, "provider %s has no audience, so tokens that name one are refused", name).Subject = name
		}
	}
	return alarms
}
