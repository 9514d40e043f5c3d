package jwtauth

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"grapevine/gateway/auth/dpop"
	"grapevine/gateway/errcode"
	"grapevine/gateway/exchange"
	"grapevine/gateway/spec"
)

// Rule defines which tokens a route accepts.
type Rule struct {
	// Provider is the name of the provider whose tokens are accepted.
	Provider string
	// Mode is spec.ModeObserve, spec.ModeOptional or spec.ModeRequired.
	Mode string
	// Claims are the required claims. The caller must meet all of them. Claims is empty unless the mode is
	// spec.ModeRequired.
	Claims []spec.Claim
	// RequireProof refuses callers without a DPoP proof. It is false unless the mode is spec.ModeRequired.
	RequireProof bool
	// GuardRefusesAudiences is set if the rule includes the rule of a guard which lists no audiences. The claims of an
	// announcement then can't admit an audience that the guard would refuse.
	GuardRefusesAudiences bool
}

// Token returns the step that identifies the caller by its token, or the zero Step if rule is nil.
func (c *Checker) Token(route string, rule *Rule) exchange.Step {
	if rule == nil {
		return exchange.Step{}
	}
	return exchange.Step{Name: "token", Request: (&check{rule, route, c.find(rule.Provider)}).identify}
}

// Authorization returns the step that refuses requests without an authenticated caller, or whose caller lacks a claim.
// It returns the zero Step if the route requires no caller.
func (c *Checker) Authorization(route string, rule *Rule) exchange.Step {
	if rule == nil || rule.Mode != spec.ModeRequired {
		return exchange.Step{}
	}
	return exchange.Step{Name: "authorization", Request: (&check{Rule: rule, route: route}).authorize}
}

// Authorize does the same as the step Authorization, for claims that depend on the request.
func Authorize(x *exchange.Exchange, provider string, claims []spec.Claim) bool {
	c := check{Rule: &Rule{Provider: provider, Claims: claims}, route: x.Route}
	return c.authorize(x)
}

// check applies a rule to the requests of a route.
type check struct {
	*Rule
	route  string
	issuer *issuer
}

var (
	errAmbiguous      = errors.New("the request has several Authorization headers")
	errAmbiguousQuery = errors.New("the request has a token in the query, and another one")
)

// identify sets the caller of a request. It refuses an invalid token, but lets a request without a token pass, because
// a later step may identify the caller in another way.
func (c *check) identify(x *exchange.Exchange) bool {
	if c.issuer.verifiesProofs() {
		token, _ := tokenWithScheme(x.Request.Fields, schemeDPoP) // tokenOf refuses several headers
		state := &dpop.Request{Expected: token != nil || c.RequireProof}
		dpop.Requests.Set(x, state)
		if token != nil {
			return c.identifyByProof(x, token, state)
		}
	}
	token, err := tokenOf(x)
	isDPoP := token == nil && err == nil && c.issuer.allowsUncheckedBinding()
	if isDPoP {
		token, _ = tokenWithScheme(x.Request.Fields, schemeDPoP) // tokenOf has refused several headers
	}
	if token == nil && err == nil {
		c.count(x, absent)
		return true
	}
	var caller *exchange.Identity
	if err == nil {
		caller, err = c.callerOf(x, token)
	}
	if err == nil {
		err = c.issuer.checkBinding(x, caller.Claims["cnf"])
	}
	if err != nil {
		c.count(x, invalid)
		// Where no token is required, one with the scheme DPoP may be meant for the backend alone.
		passes := c.Mode == spec.ModeObserve || (isDPoP && c.Mode == spec.ModeOptional)
		return passes || c.refuseToken(x, err)
	}
	c.count(x, valid)
	if c.Mode == spec.ModeObserve {
		return true
	}
	if x.DryRun == nil {
		if err := c.issuer.confirm(x, caller, token); err != nil {
			return refuse(x, c.refusal(err))
		}
	}
	c.accept(x, caller)
	return true
}

// callerOf returns the caller of a token that is valid and not revoked. It doesn't check the binding.
func (c *check) callerOf(x *exchange.Exchange, token []byte) (*exchange.Identity, error) {
	caller, err := c.issuer.check(x.Context(), token, x.DryRun == nil)
	switch {
	case err != nil:
		return nil, err
	case c.issuer.revoked.Token(caller):
		return nil, errRevoked
	case c.issuer.lacksAudience() && namesAudience(caller.Claims) && !c.ListsAudiences():
		return nil, errNoAudience
	}
	return caller, nil
}

func (c *check) accept(x *exchange.Exchange, caller *exchange.Identity) {
	x.Identity, x.Principal = caller, caller.Subject
	x.Realm = c.issuer.realmOf(caller)
	if x.DryRun != nil {
		x.DryRun.Note(fmt.Sprintf("%s of provider %s", cmp.Or(caller.Subject, "a caller without a subject"), caller.Provider))
		if c.issuer.introspector.Load().appliesTo(caller) {
			x.DryRun.Note("accepted if the provider says that the token was not revoked (introspection)")
		}
	}
}

func (c *check) count(x *exchange.Exchange, result int) {
	if x.DryRun == nil {
		c.issuer.counts.Local()[result].Add(1)
	}
}

const (
	scheme     = "Bearer"
	schemeDPoP = "DPoP" // RFC 9449 §7.1
)

// tokenOf returns the token in the header or the query of a request, or nil if it has none.
func tokenOf(x *exchange.Exchange) ([]byte, error) {
	token, err := tokenWithScheme(x.Request.Fields, scheme)
	switch {
	case err != nil || x.QueryToken == nil:
		return token, err
	case token != nil || x.QueryAmbiguous: // RFC 6750 §2
		return nil, errAmbiguousQuery
	}
	return x.QueryToken, nil
}

// tokenWithScheme returns the token in the header Authorization, or nil if the request has none with this scheme.
func tokenWithScheme(fields exchange.Fields, scheme string) (token []byte, err error) {
	found := false
	for value := range fields.Values("Authorization") {
		if found {
			return nil, errAmbiguous
		}
		found = true
		if hasScheme(value, scheme) {
			if token = bytes.TrimSpace(value[len(scheme):]); token == nil {
				token = value[:0] // there is a token, which is invalid
			}
		}
	}
	return token, nil
}

// hasScheme reports whether a value of Authorization or WWW-Authenticate begins with a scheme.
func hasScheme(value []byte, scheme string) bool {
	return len(value) >= len(scheme) && exchange.EqualName(value[:len(scheme)], scheme) && (len(value) == len(scheme) || value[len(scheme)] == ' ')
}

// refuse responds with p. In a dry run, it only records the refusal, so that Explain can describe the next steps.
func refuse(x *exchange.Exchange, p exchange.Problem) bool {
	if x.DryRun != nil {
		x.DryRun.Refuse(p.Status, p.Code, p.Detail)
		return true
	}
	x.Fail(p)
	return false
}

// refuseToken is like refuse, and tells operators which claim has failed.
func (c *check) refuseToken(x *exchange.Exchange, err error) bool {
	p := c.refusal(err)
	next := refuse(x, p)
	claim := failedClaim(err)
	if claim != "" {
		x.Cause = fmt.Errorf("claim %s: %s", claim, p.Detail)
	}
	switch {
	case x.DryRun != nil: // an explained request is not reported
	case errors.Is(err, errNoAudience):
		c.issuer.reportNoAudience(c.route)
	case claim == "aud":
		c.issuer.reportOtherAudience(c.route, p.Detail)
	}
	return next
}

// refusal returns the response to a request whose token was not accepted.
func (c *check) refusal(err error) exchange.Problem {
	newKey, mayBeNew := errors.AsType[*newKeyError](err)
	_, isOfProof := errors.AsType[dpop.Invalid](err)
	switch {
	case isOfProof:
		return errcode.ProofInvalid.Problem(err.Error(), c.challenge(errcode.ProofInvalid.Name, err.Error(), nil)...)
	case errors.Is(err, errNonce):
		const detail = "Repeat the request with a new proof that has the nonce from the header DPoP-Nonce."
		fields := c.challenge(errcode.NonceNeeded.Name, detail, nil)
		fields.Add(dpop.NonceHeader, []byte(c.issuer.proofs.Nonce()))
		return errcode.NonceNeeded.Problem(detail, fields...)
	case mayBeNew:
		seconds := max(1, math.Ceil(time.Until(newKey.until).Seconds()))
		return errcode.TokenKeyUnknown.Problem("The key of the token is not known yet. Try again later.",
			exchange.Field{Name: []byte("Retry-After"), Value: strconv.AppendInt(nil, int64(seconds), 10)})
	case errors.Is(err, errAmbiguous), errors.Is(err, errAmbiguousQuery):
		detail := "The request has several Authorization headers."
		if errors.Is(err, errAmbiguousQuery) {
			detail = "The request must have one token: in the header Authorization, or in one query parameter without a semicolon."
		}
		return errcode.AuthorizationAmbiguous.Problem(detail, c.challenge("invalid_request", detail, nil)...)
	case errors.Is(err, errNoKeys):
		return errcode.TokenKeysUnavailable.Problem("The token can't be checked at the moment. Try again later.",
			exchange.Field{Name: []byte("Retry-After"), Value: []byte("5")})
	case errors.Is(err, errUnconfirmed):
		return errcode.IntrospectionFailed.Problem("The issuer of the token did not confirm that it is still valid. Try again later.",
			exchange.Field{Name: []byte("Retry-After"), Value: []byte("5")})
	default:
		detail := reasonOf(err)
		return errcode.TokenInvalid.Problem(detail, c.challenge("invalid_token", detail, nil)...)
	}
}

// authorize refuses requests without a caller, and callers that lack a claim.
func (c *check) authorize(x *exchange.Exchange) bool {
	if c.RequireProof && !dpop.Proven(x) {
		const detail = "This route needs a token that is bound to a key, in the header Authorization: DPoP TOKEN, and its proof."
		x.DryRun.GovernedBy("auth.requireProof" + errcode.InRoute)
		if x.Identity == nil {
			return refuse(x, errcode.TokenMissing.Problem(detail, c.challenge("", "", nil)...))
		}
		return refuse(x, errcode.TokenInvalid.Problem(detail, c.challenge("invalid_token", detail, nil)...))
	}
	if x.Identity == nil || x.Identity.Provider != c.Provider {
		return refuse(x, errcode.TokenMissing.Problem("This route needs a token, in the header Authorization: Bearer TOKEN.", c.challenge("", "", nil)...))
	}
	for i := range c.Claims {
		if !Meets(x.Identity, &c.Claims[i]) {
			return refuse(x, c.lacks(&c.Claims[i]))
		}
	}
	return true
}

func (c *check) lacks(claim *spec.Claim) exchange.Problem {
	accepted := acceptedValues(claim)
	what, scopes := "the claim "+claim.Type, []string(nil)
	if isScope(claim.Type) {
		what, scopes = "a scope", accepted
		if len(accepted) > 0 {
			what = "the scope " + strings.Join(accepted, " or ")
		}
	} else if len(accepted) > 0 {
		what += " with the value " + strings.Join(accepted, " or ")
	}
	detail := "The token lacks " + what + "."
	return errcode.ClaimMissing.Problem(detail, c.challenge("insufficient_scope", detail, scopes)...)
}

// challenge returns the header WWW-Authenticate (RFC 6750 §3). Without a token there is no error code.
func (c *check) challenge(code, description string, scopes []string) exchange.Fields {
	value := []byte(scheme + ` realm="` + c.route + `"`)
	for _, parameter := range []struct{ name, value string }{{"error", code}, {"error_description", description}, {"scope", strings.Join(scopes, " ")}} {
		if parameter.value == "" {
			continue
		}
		value = append(value, ", "+parameter.name+`="`...)
		for _, b := range []byte(parameter.value) {
			if b < ' ' || b > '~' || b == '"' || b == '\\' { // not allowed, even as an escape
				b = '?'
			}
			value = append(value, b)
		}
		value = append(value, '"')
	}
	return exchange.Fields{{Name: []byte("WWW-Authenticate"), Value: value}}
}
