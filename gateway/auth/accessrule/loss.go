package accessrule

import (
	"reflect"
	"slices"

	"grapevine/gateway/spec"
)

// Loss is a set of reasons why a request that one route rejects may be admitted by another.
type Loss uint

// The kinds of loss. One difference can cause several.
const (
	Token         Loss = 1 << iota // a provider's token, or its DPoP proof
	Claims                         // a claim that no remaining one implies
	ExactClaims                    // a claim that is not repeated in the same words
	Authenticator                  // who must authenticate the caller, as requirements name it
	Network                        // ipAllowList
	Clients                        // the condition clients
	Tenant                         // the need for a tenant
	Listener                       // the absence from the default listeners
	ExactListener                  // a restricted route's list of listeners
	Closure                        // a fixed 401 or 403 for certain paths
	Refusal                        // Set.Refused; where it counts, a request that is still refused loses nothing
	Filter                         // httpsOnly or ipDenyList, which keep no stranger out
	OtherCheck                     // any other of Set.Checks, such as credentials
	ExactFields                    // any access field of a restricted route as it is written, except clients and listeners
	Unknown                        // whatever an invalid, restricted route was meant to demand
)

// The losses that each caller counts. The proxy and the check of API tokens compare what is written, because they must reject
// in doubt. The review compares what is meant, because a false warning fails a check.
const (
	// WholeToken is a token with all that a route asks of it.
	WholeToken = Token | Claims | ExactClaims

	// ForProxy decides whether a route may get a request in another's place. The request has met the conditions of both.
	ForProxy = WholeToken | Tenant | Closure | ExactFields | Unknown
	// ForAPITokens decides whether a token with prefixes may write a route that takes another owner's requests.
	ForAPITokens = ForProxy | Clients | ExactListener

	// ReviewOfRoutes compares two routes that match the same request. It has no Tenant, because a client can name one itself.
	ReviewOfRoutes = WholeToken | Network | Filter | OtherCheck
	// ReviewOfBackends compares two ways to one backend.
	ReviewOfBackends = ReviewOfRoutes | Clients | Listener
	// ReviewOfAlternatives finds what makes a route a second way in on purpose, such as API keys beside a login.
	ReviewOfAlternatives = ReviewOfBackends &^ Filter
	// ReviewOfRequests compares all demands on a request, including the demands of requirements.
	ReviewOfRequests = Token | Claims | Authenticator | Network | Filter | OtherCheck | Refusal
	// ReviewOfBypasses is for a request that a requirement covers, and that has another way to a guard's backend.
	ReviewOfBypasses = ReviewOfRequests | Listener
	// ReviewOfClosedPaths is for a request that a requirement covers, and that the proxy has kept closed.
	ReviewOfClosedPaths = ReviewOfRequests | Tenant | Unknown
)

// Lost returns which of the counted demands are lost if a request passes from one route to another. In doubt, a demand is lost.
func Lost(from, to Set, counted Loss) (lost Loss) {
	if counted&Refusal != 0 && to.Refused {
		return 0
	}
	for kind := Token; kind <= Unknown; kind <<= 1 {
		if counted&kind != 0 && !keeps(from, to, kind) {
			lost |= kind
		}
	}
	return lost
}

func keeps(from, to Set, kind Loss) bool {
	was, is := from.Route, to.Route
	switch kind {
	case Token:
		return keepsToken(from, to)
	case Claims:
		return impliesAll(to.token().Claims, from.token().Claims, impliesClaim)
	case ExactClaims:
		return HasClaims(to.token().Claims, from.token().Claims)
	case Authenticator:
		return impliesAll(to.authenticators(), from.authenticators(), isSubset)
	case Network:
		return impliesAll(to.networks(), from.networks(), isWithin)
	case Clients:
		return isWithin(is.Clients, was.Clients)
	case Tenant:
		return to.Tenant || !from.Tenant
	case Listener:
		return to.Private() || !from.Private()
	case ExactListener:
		return !from.Restricted || slices.Equal(is.Listeners, was.Listeners)
	case Closure:
		return !was.RejectsAll() || is.RejectsAll()
	case Refusal:
		return !from.Refused
	case Filter:
		return (is.HTTPSOnly || !was.HTTPSOnly) && deniesAll(is.IPDenyList, was.IPDenyList)
	case OtherCheck:
		return keepsOtherChecks(from, to)
	case ExactFields:
		return !from.Restricted || keepsFields(was, is)
	case Unknown:
		return !from.Restricted || !from.Invalid
	}
	return false
}

func keepsToken(from, to Set) bool {
	was, is := from.token(), to.token()
	if was.Mode != spec.ModeRequired {
		return true
	}
	keepsProof := is.RequireProof || !was.RequireProof
	return is.Mode == spec.ModeRequired && is.Provider == was.Provider && keepsProof
}

func keepsOtherChecks(from, to Set) bool {
	wanted := from.Checks()
	wanted.Auth, wanted.IPAllowList = nil, nil
	wanted.HTTPSOnly, wanted.IPDenyList = false, nil
	return !wanted.RestrictsAccess() || spec.AsStrict(to.Checks(), wanted)
}

// keepsFields is like spec.AsStrict, but ignores which requests the routes select.
func keepsFields(from, to *spec.Route) bool {
	wanted := *from
	wanted.ActiveFrom, wanted.ActiveUntil = to.ActiveFrom, to.ActiveUntil
	wanted.Path, wanted.PathRegex = to.Path, to.PathRegex
	wanted.ExactPath, wanted.CaseInsensitive = to.ExactPath, to.CaseInsensitive
	wanted.Headers, wanted.Query = to.Headers, to.Query
	wanted.Clients, wanted.Listeners = to.Clients, to.Listeners
	wanted.Order = to.Order
	wanted.CORS = to.CORS
	wanted.Hosts = to.Hosts
	wanted.Methods = to.Methods
	return spec.AsStrict(to, &wanted)
}

// HasClaims reports whether own has all wanted claims in the same words.
func HasClaims(own, wanted []spec.Claim) bool {
	return impliesAll(own, wanted, func(a, b spec.Claim) bool { return reflect.DeepEqual(a, b) })
}

func impliesAll[T any](own, wanted []T, implies func(own, wanted T) bool) bool {
	for _, w := range wanted {
		if !slices.ContainsFunc(own, func(o T) bool { return implies(o, w) }) {
			return false
		}
	}
	return true
}

func impliesClaim(own, wanted spec.Claim) bool {
	values := func(c spec.Claim) []string {
		if c.Value != "" {
			return []string{c.Value}
		}
		return c.AllowedValues
	}
	switch {
	case own.Type != wanted.Type:
		return false
	case values(wanted) == nil:
		return !slices.Contains(values(own), "false") // as in jwtauth.Meets, "any value" doesn't include false
	}
	return values(own) != nil && isSubset(values(own), values(wanted))
}

func isSubset[T comparable](part, whole []T) bool {
	return !slices.ContainsFunc(part, func(value T) bool { return !slices.Contains(whole, value) })
}

// isWithin compares two lists of admitted addresses. An empty one admits all.
func isWithin(own, wanted []spec.CIDR) bool {
	return len(wanted) == 0 || spec.AsStrict(&spec.Requirement{IPAllowList: own}, &spec.Requirement{IPAllowList: wanted})
}

func deniesAll(own, wanted []spec.CIDR) bool {
	return len(wanted) == 0 || (len(own) > 0 && isWithin(wanted, own))
}
