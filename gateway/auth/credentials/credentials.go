// Package credentials checks the API keys and passwords of clients.
package credentials

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"unique"

	"grapevine/gateway/errcode"
	"grapevine/gateway/errcode/failure"
	"grapevine/gateway/exchange"
	"grapevine/gateway/spec"
	"grapevine/internal/base/shardmap"
)

// Consumers is an immutable set of enabled consumers.
type Consumers struct {
	// byKey has the consumers with each API key, by its SHA-256 in hexadecimal digits. byLogin has them by name and by
	// Username. Requests with an API key or a Username of several consumers are refused.
	byKey, byLogin shardmap.Map[[]*consumer]
	// These return the results of Checker.WithoutRoutes and Checker.WithoutTenant, which they compute once.
	withoutRoutes, withoutTenant func() []string
}

type consumer struct {
	name string
	*spec.Consumer
	// plan is Consumer.Plan. All consumers share its memory, which saves a request two misses of the processor's cache.
	plan unique.Handle[spec.Name]
}

func (c *consumer) logins() []string {
	if c.Username == "" {
		return []string{c.name}
	}
	return []string{c.name, strings.ToLower(c.Username)}
}

// only returns the consumer of a list with exactly one, or else nil.
func only(list []*consumer) *consumer {
	if len(list) != 1 {
		return nil
	}
	return list[0]
}

// NewConsumers returns the set of the enabled consumers in all. The keys of all are the consumers' names.
func NewConsumers(all map[string]*spec.Consumer) *Consumers { return new(Consumers).with(all) }

// with returns the set after changes, see Checker.Change.
func (c *Consumers) with(changes map[string]*spec.Consumer) *Consumers {
	byKey, byLogin := c.byKey.Edit(), c.byLogin.Edit()
	entries := func(one *consumer, do func(in *shardmap.Edit[[]*consumer], key string, one *consumer)) {
		for _, key := range one.Keys {
			do(byKey, string(key), one)
		}
		for _, login := range one.logins() {
			do(byLogin, login, one)
		}
	}
	for name, now := range changes {
		for _, old := range c.byLogin.Get([]byte(name)) {
			if old.name == name {
				entries(old, leave)
			}
		}
		if now != nil && now.IsEnabled() {
			entries(&consumer{name, now, unique.Make(now.Plan())}, enter)
		}
	}
	next := &Consumers{byKey: byKey.Map, byLogin: byLogin.Map}
	next.withoutRoutes = sync.OnceValue(func() []string { return next.find(lacksRoutes) })
	next.withoutTenant = sync.OnceValue(func() []string { return next.find(lacksTenant) })
	return next
}

func lacksRoutes(c *consumer) bool { return len(c.Routes) == 0 }
func lacksTenant(c *consumer) bool { return c.Tenant == "" }

// find returns the sorted names of the matching consumers that have a key or a password.
func (c *Consumers) find(matches func(*consumer) bool) (names []string) {
	for _, shard := range &c.byLogin {
		for _, list := range shard {
			for _, one := range list {
				if matches(one) && (len(one.Keys) > 0 || one.Password != "") {
					names = append(names, one.name)
				}
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

func enter(in *shardmap.Edit[[]*consumer], key string, one *consumer) {
	in.Set(key, append(slices.Clip(in.Get([]byte(key))), one))
}

func leave(in *shardmap.Edit[[]*consumer], key string, one *consumer) {
	if rest := slices.DeleteFunc(slices.Clone(in.Get([]byte(key))), func(c *consumer) bool { return c == one }); len(rest) > 0 {
		in.Set(key, rest)
	} else {
		in.Del(key)
	}
}

// Checker checks the credentials of requests against the current consumers. It stays in use when the routing table is
// replaced.
type Checker struct {
	consumers atomic.Pointer[Consumers]
	passwords *passwords
	now       *func() time.Time // a pointer, because released programs may compare Checkers
}

// NewChecker returns a Checker without consumers, which refuses all requests.
func NewChecker() *Checker {
	c := &Checker{passwords: newPasswords(), now: new(time.Now)}
	c.Use(NewConsumers(nil))
	return c
}

// SetClock sets the clock by which consumers expire. It must be called before the Checker is in use.
func (c *Checker) SetClock(now func() time.Time) { c.now = &now }

// Use replaces the consumers.
func (c *Checker) Use(consumers *Consumers) { c.consumers.Store(consumers) }

// Change replaces some consumers by their names. A nil consumer is removed. Calls of Change and Use must not overlap.
func (c *Checker) Change(consumers map[string]*spec.Consumer) {
	if len(consumers) > 0 {
		c.Use(c.consumers.Load().with(consumers))
	}
}

// WithoutRoutes returns the sorted names of the enabled consumers that have a key or a password, but no routes. The result is shared.
func (c *Checker) WithoutRoutes() []string { return c.consumers.Load().withoutRoutes() }

// WithoutTenant returns the sorted names of the enabled consumers that have a key or a password, but no tenant. The result is shared.
func (c *Checker) WithoutTenant() []string { return c.consumers.Load().withoutTenant() }

// Step returns the step of a route, or the zero Step if the route needs no credentials.
func (c *Checker) Step(route string, s *spec.Credentials) exchange.Step {
	return c.SharedStep([]string{route}, s)
}

// SharedStep is like Step for requests that belong to several routes. A consumer must be allowed to use all of them. The first
// one names the realm and the users.
func (c *Checker) SharedStep(routes []string, s *spec.Credentials) exchange.Step {
	if s == nil {
		return exchange.Step{}
	}
	route := routes[0]
	r := &rule{checker: c, route: route, routes: routes, Credentials: s}
	if s.APIKey != nil {
		r.header = s.APIKey.HeaderName()
	}
	if s.Users != "" {
		r.users = map[string]*consumer{}
	}
	for name, password := range s.Users.All {
		if r.users[name] == nil { // the first line with a name counts, as for nginx
			// No consumer has this name, so the author of a route can't create a caller that other routes trust.
			r.users[name] = &consumer{name: route + ":" + name, Consumer: &spec.Consumer{Password: password}, plan: unique.Make(spec.Name(""))}
		}
	}
	return exchange.Step{Name: "credentials", Request: r.check}
}

// rule contains the credentials that a route requires.
type rule struct {
	*spec.Credentials
	checker *Checker
	route   string
	routes  []string // all that a consumer must be allowed to use
	header  string
	users   map[string]*consumer // nil: the passwords of consumers apply
}

// check identifies the consumer, or refuses the request. In a dry run, it records a refusal but continues, so
// that Explain can describe the next steps.
func (r *rule) check(x *exchange.Exchange) bool {
	found, problem := r.identify(x)
	if problem == nil {
		identified.Set(x, found)
		problem = r.refusalOf(found)
	}
	if problem != nil {
		if x.DryRun != nil {
			x.DryRun.Refuse(problem.Status, problem.Code, problem.Detail)
			return true
		}
		x.Fail(*problem)
		return false
	}
	x.Principal, x.Realm = found.name, exchange.Realm{Kind: "consumer"} // the name of a route's own user contains the route
	if !r.Forward {
		r.remove(x)
	}
	return true
}

// refusalOf returns why a consumer with the right credentials is refused, or nil.
func (r *rule) refusalOf(c *consumer) *exchange.Problem {
	switch {
	case !c.Expires.IsZero() && c.IsExpired((*r.checker.now)()):
		return r.refusal(errcode.CredentialsWrong, "The API key or password expired at "+c.Expires.Format(time.RFC3339)+".")
	case slices.ContainsFunc(r.routes, func(route string) bool { return !c.MayUse(route) }):
		return new(errcode.ConsumerNotAllowed.Problem("This API key or password is not valid for this route."))
	}
	return nil
}

var identified exchange.Slot[*consumer]

// ConsumerOf returns the name and the plan of the consumer whose key or password a request has, even if the route refuses it,
// or a later step names another caller. The name is "" if there is none.
func ConsumerOf(x *exchange.Exchange) (name string, plan spec.Name) {
	if c := identified.Get(x); c != nil {
		return c.name, c.plan.Value()
	}
	return "", ""
}

// TenantOf returns the name and the field tenant of the consumer whose key or password a request has. Both are "" if there is none.
func TenantOf(x *exchange.Exchange) (name string, tenant spec.ConsumerTenant) {
	if c := identified.Get(x); c != nil {
		return c.name, c.Tenant
	}
	return "", ""
}

func (r *rule) identify(x *exchange.Exchange) (*consumer, *exchange.Problem) {
	consumers := r.checker.consumers.Load()
	if r.APIKey != nil {
		switch key, count, err := r.key(x); {
		case err != nil:
			return nil, new(errcode.AmbiguousQuery.Problem(err.Error()))
		case count > 1:
			return nil, r.refusal(errcode.CredentialsAmbiguous, "The request has several API keys.")
		case count == 1:
			if found := consumers.withKey(key); found != nil && len(key) > 0 {
				return found, nil
			}
			return nil, r.refusal(errcode.CredentialsWrong, "The API key is unknown or no longer valid.")
		}
	}
	if r.Basic {
		switch name, password, count := basic(x); {
		case count > 1:
			return nil, r.refusal(errcode.CredentialsAmbiguous, "The request has several names and passwords.")
		case count == 1:
			found := r.users[name]
			if r.users == nil {
				found = only(consumers.byLogin.Get([]byte(strings.ToLower(name))))
			}
			ok, checked := r.checker.passwords.match(x.Context(), found, attempt{x.Request.Client, name, password})
			switch {
			case ok:
				return found, nil
			case !checked:
				return nil, new(errcode.TooManyPasswords.Problem("Too many passwords from this address are waiting to be checked.",
					failure.RetryAfter))
			}
			return nil, r.refusal(errcode.CredentialsWrong, "The name or the password is wrong.")
		}
	}
	return nil, r.refusal(errcode.CredentialsMissing, "This route needs "+r.wanted()+".")
}

func (r *rule) wanted() string {
	var ways []string
	if r.APIKey != nil {
		way := "an API key in the header " + r.header
		if r.APIKey.Scheme != "" {
			way += ": " + r.APIKey.Scheme + " KEY"
		}
		if r.APIKey.Query != "" {
			way += " or the query parameter " + r.APIKey.Query
		}
		ways = append(ways, way)
	}
	if r.Basic {
		ways = append(ways, "a name and password")
	}
	return strings.Join(ways, ", or ")
}

// refusal returns a response with the status 401, which needs a challenge (RFC 9110 §15.5.2).
func (r *rule) refusal(code *errcode.Code, detail string) *exchange.Problem {
	p := new(code.Problem(detail))
	challenge := func(scheme string) {
		p.Fields = append(p.Fields, exchange.Field{Name: []byte("WWW-Authenticate"), Value: []byte(scheme)})
	}
	if r.APIKey != nil {
		challenge(cmp.Or(r.APIKey.Scheme, "ApiKey") + ` realm="` + r.route + `"`)
	}
	if r.Basic {
		challenge(`Basic realm="` + cmp.Or(r.Realm, r.route) + `", charset="UTF-8"`)
	}
	return p
}

// key returns the API key of a request, and the number of keys that the request contains. It returns an error
// for a parameter that servers may read differently, because it could not be removed.
func (r *rule) key(x *exchange.Exchange) (key []byte, count int, err error) {
	key, count = r.keyInHeader(x)
	if r.APIKey.Query == "" {
		return key, count, nil
	}
	_, raw, _ := bytes.Cut(x.Request.Target, []byte("?"))
	query, err := exchange.ParseQueryFor(raw, r.isKey)
	if err != nil {
		return nil, 0, err
	}
	for value := range query.Values(r.APIKey.Query) {
		key, count = []byte(value), count+1
	}
	return key, count, nil
}

func (r *rule) isKey(p exchange.Parameter) bool { return p.Named(r.APIKey.Query) }

// keyInHeader is like key, for the header alone. It ignores lines with another scheme than the route's.
func (r *rule) keyInHeader(x *exchange.Exchange) (key []byte, count int) {
	for value := range x.Request.Fields.Values(r.header) {
		if r.APIKey.Scheme != "" {
			scheme, rest, _ := bytes.Cut(value, []byte(" "))
			if !exchange.EqualName(scheme, r.APIKey.Scheme) {
				continue
			}
			value = bytes.TrimLeft(rest, " ")
		}
		key, count = value, count+1
	}
	return key, count
}

func (c *Consumers) withKey(key []byte) *consumer {
	sum := sha256.Sum256(key)
	var digits [2 * sha256.Size]byte
	hex.Encode(digits[:], sum[:])
	return only(c.byKey.Get(digits[:]))
}

// basic returns the name and password of basic authentication (RFC 7617), and the number of Authorization headers
// with the scheme Basic.
func basic(x *exchange.Exchange) (name, password string, count int) {
	for value := range x.Request.Fields.Values("Authorization") {
		scheme, encoded, _ := strings.Cut(string(value), " ")
		if !strings.EqualFold(scheme, "Basic") {
			continue
		}
		count++
		if decoded, err := base64.StdEncoding.DecodeString(strings.TrimSpace(encoded)); err == nil {
			name, password, _ = strings.Cut(string(decoded), ":")
		}
	}
	return name, password, count
}

// remove removes the credentials, so that the backend does not get them.
func (r *rule) remove(x *exchange.Exchange) {
	if _, _, count := basic(x); r.Basic && count > 0 {
		x.Request.Fields.Del("Authorization")
	}
	if r.APIKey == nil {
		return
	}
	if _, count := r.keyInHeader(x); count > 0 {
		x.Request.Fields.Del(r.header)
	}
	before, raw, found := bytes.Cut(x.Request.Target, []byte("?"))
	query, err := exchange.ParseQueryFor(raw, r.isKey)
	if !found || r.APIKey.Query == "" || err != nil {
		return
	}
	target, separator := append(x.Scratch(), before...), byte('?')
	for p := range query.All() {
		if !p.Named(r.APIKey.Query) {
			target, separator = append(append(target, separator), p.Raw...), '&'
		}
	}
	x.Request.Target = x.Keep(target)
}
