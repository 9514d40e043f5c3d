// Package forwardauth asks a service of the operator whether to accept a request, like forwardAuth of Traefik and
// auth_request of nginx.
package forwardauth

import (
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"grapevine/gateway/auth/identity"
	"grapevine/gateway/errcode"
	"grapevine/gateway/errcode/failure"
	"grapevine/gateway/exchange"
	"grapevine/gateway/spec"
)

// Options are what the step of a route needs in addition to its configuration.
type Options struct {
	// Explain is called instead of Send in a dry run, with the client's request. It may be nil.
	Explain func(*exchange.Exchange)
	// Host and Target are the host and the path of requests to the service. If Host is nil, the destination's host is
	// used.
	Host, Target []byte
	// Send sends a request to the service and fills in the head of the response. If it can't, it responds itself
	// and sets the exchange's Reason.
	Send func(*exchange.Exchange)
	// Complete adds further headers to the request to the service. If it returns false, it has responded. It may be nil.
	Complete func(x *exchange.Exchange, to *exchange.Request) bool
	// Cache may be shared by any number of steps.
	Cache *Cache
}

// Steps are the steps of a route.
type Steps struct {
	// Check asks the service, and refuses the request unless it accepts.
	Check exchange.Step
	// Headers copies headers from the service's response to the request for the backend. They replace all other headers
	// with the same names.
	Headers exchange.Step
	// Cookies copies headers from the service's response to the response for the client.
	Cookies exchange.Step
	// Private keeps responses with cookies of the service out of shared caches. It must follow all steps that set
	// Cache-Control.
	Private exchange.Step
}

// New returns the steps of a route. They are zero if s is nil.
func New(s *spec.ForwardAuth, o Options) Steps {
	if s == nil {
		return Steps{}
	}
	a := &checker{Options: o, spec: s, clientHeaders: s.ClientHeaders, scope: spec.Encode(s)}
	a.realm = exchange.Realm{Kind: "forwardAuth", Name: string(s.Cluster)}
	if s.URL != "" { // without the path, in which routes often pass their own rules to the same service
		address, _ := s.URL.Split()
		a.realm.Name = string(address)
	}
	if a.clientHeaders == nil {
		a.clientHeaders = []spec.HeaderName{"Set-Cookie"}
	}
	names := make([]string, len(s.ResponseHeaders))
	for i, header := range s.ResponseHeaders {
		names[i] = string(header)
	}
	a.set = identity.NewNames(names...)
	steps := Steps{
		Check:   exchange.Step{Name: "forward authentication", Request: a.check},
		Cookies: exchange.Step{Response: addForClient},
		Private: exchange.Step{Response: keepPrivate},
	}
	if len(s.ResponseHeaders) > 0 {
		steps.Headers = exchange.Step{Name: "headers of the authentication service", Request: a.setForBackend}
	}
	return steps
}

// setForBackend also removes the fields that the service has not set, because the client must not be able to set them.
func (a *checker) setForBackend(x *exchange.Exchange) bool {
	x.Request.Fields.DelFunc(a.set.Has)
	if x.Request.Body != nil {
		x.Request.ExcludeTrailers(a.set.Has)
	}
	if x.Granted != nil {
		x.Request.Fields = append(x.Request.Fields, x.Granted.Backend...)
	}
	return true
}

type checker struct {
	Options
	realm         exchange.Realm
	spec          *spec.ForwardAuth
	clientHeaders []spec.HeaderName
	set           *identity.Names // headers that only the service may set
	// scope distinguishes configurations in the cache.
	scope []byte
	// caches is set once the service has sent a response that may be cached. Until then, the cache is not searched.
	caches atomic.Bool
}

// exchanges holds finished requests to services for reuse.
var exchanges = sync.Pool{New: func() any { return new(exchange.Exchange) }}

// check asks the service. It returns true if the request is accepted.
func (a *checker) check(x *exchange.Exchange) bool {
	if x.DryRun != nil {
		x.DryRun.Note("accepted if " + a.service() + " responds with 2xx")
		if a.Explain != nil {
			a.Explain(x)
		}
		return true
	}
	sub := a.subrequest(x)
	if a.Complete != nil && !a.Complete(x, &sub.Request) {
		finish(sub, nil)
		return false
	}
	if a.caches.Load() {
		if known, ok := a.Cache.decisions.Get(a.key(sub), time.Now()); ok {
			known.apply(x, a.realm)
			finish(sub, nil)
			return true
		}
	}
	a.Send(sub)
	switch response := &sub.Response; {
	case response.Status == 0: // the client has left
		x.Response.Status, x.Reason = 0, sub.Reason
	case sub.Reason == exchange.ReasonHTTP1Required:
		x.RequireHTTP1()
	case sub.Reason != "" && sub.Cause != nil:
		a.fail(x, sub.Reason+": "+sub.Cause.Error())
	case sub.Reason != "":
		a.fail(x, sub.Reason)
	case response.Status/100 == 2:
		a.accept(x, sub)
		return true
	case response.Status == http.StatusUnauthorized && a.spec.SignIn != "":
		a.refuse(x, sub)
		a.signIn(x)
		return false
	case response.Status/100 == 3 || response.Status/100 == 4:
		a.refuse(x, sub)
		return false // sub is finished with x
	default:
		a.fail(x, fmt.Sprintf("unexpected status %d", response.Status))
	}
	finish(sub, nil)
	return false
}

func (a *checker) service() string {
	if a.spec.Cluster != "" {
		return "cluster " + string(a.spec.Cluster)
	}
	return string(a.spec.URL)
}

// accept takes the headers for the backend and the client from the service's response.
func (a *checker) accept(x, sub *exchange.Exchange) {
	decision := a.read(sub.Response.Fields)
	// The key of the cache doesn't include the login of a dedicated connection.
	if lifetime := lifetimeOf(sub.Response.Fields); lifetime > 0 && !sub.Dedicated && decision.size <= maxDecision {
		a.Cache.put(a.key(sub), decision, time.Now().Add(lifetime))
		a.caches.Store(true)
	}
	decision.apply(x, a.realm)
	drain(sub)
	finish(sub, nil)
}

// maxDrain is the maximum number of bytes that are read from the body of an accepting response, so that the connection can
// be used again.
const maxDrain = 16 << 10

func drain(sub *exchange.Exchange) {
	if body := sub.Response.Body; body != nil && sub.Response.ContentLength != 0 {
		_, sub.BodyErr = io.CopyN(io.Discard, body, maxDrain)
		if sub.BodyErr == io.EOF {
			sub.BodyErr = nil
		}
	}
}

// refuse passes the service's response on to the client.
func (a *checker) refuse(x, sub *exchange.Exchange) {
	x.DropResponse()
	from, to := &sub.Response, &x.Response
	to.Status, to.Fields, to.Body, to.ContentLength = from.Status, from.Fields, from.Body, from.ContentLength
	if sub.Request.Method == http.MethodHead { // the head describes a body that the service has not sent
		to.ContentLength = 0
		to.Fields.Del("Content-Encoding")
	}
	to.SetPhrase(from.Phrase())
	from.Body = nil // x closes it
	x.Reason = errcode.ForwardAuthRefused.Name
	x.OnFinish((*refusal)(sub))
}

// signIn turns a refusal into a redirect. It keeps the service's cookies.
func (a *checker) signIn(x *exchange.Exchange) {
	r := &x.Request
	values := strings.NewReplacer("{host}", string(r.Authority), "{uri}", url.QueryEscape(string(x.PathPrefix)+string(r.Target)), "{url}", url.QueryEscape(string(originalURL(x))))
	x.Response.Status = http.StatusFound
	x.Response.Fields.Del("WWW-Authenticate")
	x.Response.Fields.Set("Location", []byte(values.Replace(a.spec.SignIn)))
}

// refusal finishes a request to the service together with the client's request, because the client gets the service's
// response.
type refusal exchange.Exchange

// Finished implements exchange.Hook.
func (r *refusal) Finished(x *exchange.Exchange, err error) {
	sub := (*exchange.Exchange)(r)
	sub.BodyErr = x.BodyErr
	finish(sub, err)
}

func finish(sub *exchange.Exchange, err error) {
	sub.Finish(err)
	exchanges.Put(sub)
}

// fail refuses a request because the service has not made a decision.
func (a *checker) fail(x *exchange.Exchange, problem string) {
	x.Fail(errcode.ForwardAuthFailed.Problem("The service that checks requests does not work. Try again later.",
		failure.RetryAfter))
	x.Cause = fmt.Errorf("%s: %s", a.service(), problem)
}
