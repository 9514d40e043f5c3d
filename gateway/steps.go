package gateway

import (
	"cmp"

	"grapevine/gateway/exchange"
	"grapevine/gateway/files/errorpages"
	"grapevine/gateway/spec"
	"grapevine/gateway/steps/action"
	"grapevine/gateway/steps/cors"
	"grapevine/gateway/steps/headers"
	"grapevine/gateway/steps/https"
)

// steps returns the steps of a route. A request passes them from top to bottom until
// one answers it. Then the response passes all of them, from top to bottom too.
//
// CONTRIBUTING.md says how to add a step. For a plain route (see isPlain), steps runs at the first request, on Table.lazyCompiler.
func (c *compiler) steps(r *route) *chain {
	g, s, tokens := c.gateway, r.planned.Spec, r.planned.Tokens
	if r.planned.Invalid {
		s, tokens = &spec.Route{}, nil // no field of an invalid configuration is applied
	}
	auth := r.forwardAuth(s, g)
	// These steps identify the caller, or depend on the caller's identity. They come before the choice of a cluster
	// and before the limits for each caller, because both need this identity.
	callers := exchange.NewSteps(
		c.credentialsStep(r, s),
		g.tokens.Token(r.id, tokens),
		// After the tokens, because a request with a valid token needs no session.
		c.login(s, tokens),
		// After the other steps that can identify the caller, which cost less.
		auth.Check,
		// After all steps that can identify the caller.
		g.tokens.Authorization(r.id, tokens),
		// After authentication, because the caller's token may name the tenant.
		c.tenantStep(s),
	)
	// The identity headers are set after the steps above. These headers replace the headers of a trusted proxy, which
	// could name a different caller than the gateway has identified.
	identified := exchange.Steps{
		r.withholdStep(),
		c.identity.Step(r.id, forwardAuthorization(s), len(callers) > 0),
		forwardQueryToken(s),
		auth.Headers,
		// Last, so that the header always has the tenant whose cluster gets the request.
		c.tenancy.Header(),
	}
	secrets := headers.NewSecrets(r.planned.SecretHeaders(), false, c.plan.HeaderSecret)
	last := c.lastSteps(s, r.cors, r.pages)
	admitting := exchange.JoinSteps(exchange.Steps{
		r.guardNote(),
		// Before every step that can respond, or pass the target on.
		queryToken(s),
		// Before any step asks for credentials.
		https.Only(s, &c.plan.Settings.HTTPS),
		// CORS preflights are answered first, because they have no credentials, and must also succeed during a
		// maintenance.
		r.cors.Request(),
		// Before the limits, so that they don't count requests that are refused anyway. Other checks that need
		// only the head of a request belong here too.
		r.unlessCached(g.maintenance.OfGateway),
		// Before authentication, which costs more than counting.
		c.limits(r, s),
		c.clientAddresses(r, s),
		c.clientLimit(r, s),
	}, c.rateLimits(r, s, beforeIdentity), exchange.Steps{
		// Before the authentication service is asked, which receives its headers too.
		c.clientCertificate(s),
		// Before the first step that removes a credential.
		r.cache.RecordStep(),
		// Session cookies are removed before the request is sent to a backend or an authentication service.
		c.stripSessions(s),
	}, c.customSteps(r.planned, beforeIdentity), callers, identified, c.customSteps(r.planned, afterIdentity), c.rateLimits(r, s, afterIdentity), exchange.Steps{
		c.charge(),
		c.injection(r, s, whenAnswered),
		// The coding is chosen before the steps that answer conditional requests, and before the route changes the
		// request's headers.
		c.compressionOf(s).Request(),
		// These steps respond with a redirect, fixed content, a file or the OpenAPI document. The steps after them, up to
		// "forward", only run for requests that are forwarded.
		action.NewRedirects(s),
	})
	preparing := exchange.NewSteps(
		action.NewAnswer(s),
		r.files.Step(),
		r.firstFilesStep(),
		c.openAPIStep(r),
		g.clusterStep(r),
		// After "cluster", because it checks the maintenance of the chosen cluster.
		r.unlessCached(g.maintenance.OfCluster),
		// Before the transforms, because the response to TRACE is the request as received.
		headers.MaxForwards,
		// Before the transforms, whose parameters and cookies are for the backend.
		r.cache.FilterStep(),
		// Before the other transforms, which change the values.
		headers.NewRequestTexts(s, c.plan.HeaderSecret),
		action.NewRequest(s),
	)
	// Requirements are checked before the route's own content, or else when the backend and its path are known.
	verifyAt := len(admitting)
	if s.Redirect != nil || r.planned.Forwards() != nil {
		verifyAt += len(preparing)
	}
	return &chain{last: len(last), verifyAt: verifyAt, steps: exchange.JoinSteps(admitting, preparing, exchange.Steps{
		// After the transforms, because endpoints have the paths that the instances receive.
		c.subsetStep(r),
		// After the last access check, and before the mirror and the cluster, which never see an injected error.
		c.injection(r, s, whenForwarded),
		// After all access checks, and before the mirror, whose copy then has a length too.
		c.bufferBody(s),
		r.namedFiles.InterimStep(),
		// As late as possible, so that no other step sees the secrets.
		secrets.Step(),
		// The request is copied directly before "forward", so that the copy is equal to the forwarded request.
		c.mirror(r, s),
		// After the mirror, because these headers are for one cluster.
		action.NewShareRequest(s),
		// The cache is a part of "forward". So it follows every access check, and stores the backend's own response.
		secrets.Until(r.forwardStep(g)),

		// The steps from here on only change responses.

		// First, because it replaces the response.
		r.namedFileStep(),
		// Before the others, so that they see the paths and cookies that clients get.
		headers.NewLocations(s),
		action.NewRestore(s, r.affinityCookies()),
		headers.NewCookies(s, r.affinityCookies()),
		// After the paths and cookies of the backend were changed.
		r.invalidationStep(),
		auth.Cookies,
		// Before the route's own changes, which may remove the correlation id.
		exchange.Step{Name: "correlation", Response: headers.EchoCorrelation},
		// The route's own changes of the response come after all steps above, so that they have precedence.
		action.NewShareResponse(s),
		headers.NewResponseTexts(s),
		action.NewResponse(s),
		// After the route's own changes, which may allow caching or remove cookies.
		auth.Private,
		loginCookies(s),
	}, last)}
}

// lastSteps returns the last steps of a route, which only change responses. These steps also run for responses without
// a route, such as a 404 for an unknown path, a redirect to https, or a 429 because of gateway/config/edge. For these
// responses, s is an empty Route, so that only the settings in gateway/config/ apply.
func (c *compiler) lastSteps(s *spec.Route, web *cors.Policy, pages *errorpages.Pages) exchange.Steps {
	return exchange.NewSteps(
		// Error pages come first, because the other steps depend on the type and the length of the body.
		pages.Step(),
		// Security headers are added after the route's own changes. Headers that the backend or the route has set
		// have precedence.
		action.NewSecurityHeaders(cmp.Or(s.SecurityHeaders, c.plan.Settings.SecurityHeaders), s),
		// CORS headers are added after all steps that can replace the response, so that scripts can read every
		// response.
		web.Response(),
		// After CORS, because it adds to the headers that scripts can read.
		resourceChallenge(s),

		// Compression comes last, because it depends on the final type, length and body.
		c.compressionOf(s).Response(),
	)
}

// These are the two places for a route's rate limit and its custom steps in the list of steps. A rate limit that needs
// the caller's identity is checked after authentication, and any other rate limit before it.
const (
	beforeIdentity = false
	afterIdentity  = true
)

// These are the two places for a route's fault injection.
const (
	whenAnswered  = false
	whenForwarded = true
)
