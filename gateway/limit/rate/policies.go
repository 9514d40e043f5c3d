package rate

import (
	"cmp"
	"reflect"
	"strings"
	"sync/atomic"
	"time"

	"grapevine/gateway/exchange"
	"grapevine/gateway/limit/usage"
	"grapevine/gateway/spec"
	"grapevine/internal/base/notify"
)

// Policies are the named rate limits that routes use. If several routes use the same rate limit, their requests are
// counted together. Policies are not safe for concurrent use, but their steps are.
type Policies struct {
	byName  map[string]*policy
	counter Counter
	shared  atomic.Pointer[[]*policy] // policies that all nodes enforce together; used by Run
	listed  notify.Signal             // fires when shared gets policies
	peers   Peers                     // nil: none
	usage   *usage.Set
	plans   atomic.Pointer[plans]
	edges   map[string]*together // by the name of the edge
}

// Counter counts the requests that policies refuse, or can't attribute to a caller.
type Counter interface {
	// Limited is called for each request that a policy refuses.
	Limited(policy string)
	// Shed is called for each request that is refused because the node is overloaded. The reason is requests, memory or
	// long-lived.
	Shed(reason string)
	// Unattributed is called for each request that is not counted because its caller is unknown.
	Unattributed(policy string)
	// Forget is called when a policy is removed. Its requests are no longer counted then.
	Forget(policy string)
}

// NewPolicies returns Policies without limits. peers are the other nodes, or nil.
func NewPolicies(c Counter, peers Peers) *Policies {
	p := &Policies{byName: map[string]*policy{}, counter: c, peers: peers, usage: usage.NewSet(), edges: map[string]*together{}}
	p.plans.Store(new(plans))
	p.listShared()
	return p
}

// policy is a named limit with its counts.
type policy struct {
	name    string
	spec    *spec.Policy
	tally   *tally
	refusal refusal
	quota   *quota // nil: none
	// One of limiter, shared and together counts the requests in the window, unless the policy has only a quota. limiter
	// gets the caller's id from the function caller.
	limiter  *Limiter
	caller   func(x *exchange.Exchange) (id uint64, known bool)
	shared   *Shared
	together *together
}

// Step returns the step that enforces a policy. The counts of a policy are kept as long as p contains it, and its
// rule stays the same.
func (p *Policies) Step(name spec.Name, s *spec.Policy) exchange.Step {
	return exchange.Step{Name: stepName, Request: p.policyFor(strings.ToLower(string(name)), s).admit}
}

const stepName = "rate limit"

func (p *Policies) policyFor(name string, s *spec.Policy) *policy {
	before := p.byName[name]
	if before != nil && before.sameRule(s) {
		return before
	}
	next := p.newPolicy(name, s, before)
	p.byName[name] = next
	if next.shared != nil || before != nil && before.shared != nil {
		p.listShared()
	}
	return next
}

// nodes returns the number of nodes that enforce limits together.
func (p *Policies) nodes() int {
	if p.peers == nil {
		return 1
	}
	_, living, _ := p.peers.Gateways()
	return len(living)
}

func (p *Policies) listShared() {
	list := []*policy{}
	for _, one := range p.byName {
		if one.shared != nil {
			list = append(list, one)
		}
	}
	p.shared.Store(&list)
	if len(list) > 0 {
		p.listed.Notify()
	}
}

// Keep removes the policies for which exists returns false.
func (p *Policies) Keep(exists func(name string) bool) {
	for name, one := range p.byName {
		if !exists(name) {
			one.tally.remove()
			one.together.close()
			delete(p.byName, name)
		}
	}
	p.listShared()
}

// newPolicy returns a policy. before is the policy to replace, or nil. The new policy continues its counts if both
// policies count the same requests together.
func (p *Policies) newPolicy(name string, s *spec.Policy, before *policy) *policy {
	window := time.Duration(cmp.Or(s.Window, spec.Duration(spec.DefaultRateWindow)))
	rule := Rule{Limit: s.Limit, Window: window, Burst: s.Burst}
	next := &policy{name: name, spec: s, tally: &tally{policy: name, counter: p.counter}, refusal: newRefusal(name, rule)}
	next.quota = newQuota(s.Quota, p.usage.Quotas)
	if before != nil {
		next.tally = before.tally
	}
	if s.Limit > 0 && needsCounts(s, window) {
		next.together = newTogether(p.usage, "policy/"+name+"/"+normalBy(s), s.By, rule)
		next.refusal.rule += onAllNodes
	}
	if before != nil && before.together != nil && (next.together == nil || next.together.table != before.together.table) {
		before.together.close()
	}
	if next.together != nil || s.Limit == 0 {
		return next
	}
	if before != nil && before.spec.Limit > 0 && before.together == nil && countAlike(before.spec, s) {
		next.limiter, next.caller, next.shared = before.limiter, before.caller, before.shared
		if next.shared != nil {
			next.shared.SetRule(rule)
		} else {
			next.limiter.SetRule(rule)
		}
		return next
	}
	if s.Scope == "cluster" {
		next.shared = NewShared(rule, p.nodes())
	} else {
		next.limiter, next.caller = New(rule, DefaultCallers), callerBy(s.By)
	}
	return next
}

// maxSharedWindow is the longest window for which nodes divide a limit into shares. Shares are exact in a simultaneous burst,
// but forget what a stopped node has admitted, which matters more the longer the window is.
const maxSharedWindow = time.Minute

// needsCounts reports whether the nodes enforce a policy by exchanging their counts, which can't describe a burst.
func needsCounts(s *spec.Policy, window time.Duration) bool {
	isLong := s.Scope == "cluster" && s.Burst == 0 && window > maxSharedWindow
	return isLong || s.CountsCallersTogether()
}

// normalBy returns the same text for all ways to write a policy's by.
func normalBy(s *spec.Policy) string { return strings.ToLower(string(cmp.Or(s.By, "client"))) }

// countAlike reports whether the window of one policy can continue the counts of another.
func countAlike(a, b *spec.Policy) bool {
	return normalBy(a) == normalBy(b) && (a.Scope == "cluster") == (b.Scope == "cluster") && (a.Burst == 0) == (b.Burst == 0)
}

func (p *policy) sameRule(s *spec.Policy) bool {
	return p.spec == s || p.spec.Limit == s.Limit && p.spec.Window == s.Window && p.spec.Burst == s.Burst && p.spec.By == s.By && p.spec.Scope == s.Scope &&
		p.spec.Headers == s.Headers && p.spec.KeepWithPlan == s.KeepWithPlan && reflect.DeepEqual(p.spec.Quota, s.Quota)
}

// AfterIdentity reports whether the step of a policy needs to know who the caller is.
func AfterIdentity(s *spec.Policy) bool { return s.By == "caller" || s.By == "tenant" }

func (p *policy) admit(x *exchange.Exchange) bool {
	if isExempt(x) {
		return p.admitExempt(x)
	}
	// The quota comes first, because its Retry-After is the later one.
	return (p.quota == nil || p.checkQuota(x)) && (p.spec.Limit == 0 || p.admitInWindow(x))
}

func (p *policy) unattributed(x *exchange.Exchange) {
	if x.DryRun == nil {
		p.tally.count(Counter.Unattributed)
	}
}

func (p *policy) admitInWindow(x *exchange.Exchange) bool {
	subject := p.subjectOf(x)
	if bills.Get(x).hasWindow(p.name, subject) { // for example, of both the tenant and the route
		return true
	}
	take, known := p.take(x)
	if !known {
		p.unattributed(x)
		return true
	}
	if x.DryRun != nil && !take.OK {
		x.DryRun.GovernedBy("limit, window and burst in gateway/policies/" + p.name)
	}
	if p.refusal.admits(x, take) {
		billOf(x).noteWindow(p, subject, take)
		return true
	}
	if x.DryRun == nil {
		p.tally.count(Counter.Limited)
	}
	return false
}

// subjectOf tells apart the counts of a policy that one request can reach: the edge knows neither its caller nor its route, and
// a plan counts the consumer in place of the user.
func (p *policy) subjectOf(x *exchange.Exchange) uint64 {
	switch {
	case p.spec.By == "caller" && x.Principal != "":
		return principal(x)
	case p.spec.By == "route":
		return Text([]byte(routeOf(x)))
	}
	return 0
}

// take counts a request, or only returns the state of its caller in a dry run.
func (p *policy) take(x *exchange.Exchange) (r Result, known bool) {
	if p.together != nil {
		return p.together.take(x)
	}
	at := timeOf(x)
	if AfterIdentity(p.spec) { // authentication may have taken seconds
		at = time.Now()
	}
	if p.shared == nil {
		caller, known := p.caller(x)
		if !known {
			return r, false
		}
		return p.limiter.take(caller, at, x.DryRun == nil), true
	}
	name, known := groupOf(p.spec.By, x)
	if !known {
		return r, false
	}
	return p.shared.take(name, at, x.DryRun == nil), true
}

// groupOf returns the name under which a policy by route, tenant or all counts a request.
func groupOf(by spec.RateBy, x *exchange.Exchange) (name string, known bool) {
	switch by {
	case "route":
		return routeOf(x), true
	case "tenant":
		return x.Tenant, x.Tenant != ""
	}
	return "", true
}

// timeOf returns the time at which a request began. For a dry run, it returns the current time.
func timeOf(x *exchange.Exchange) time.Time {
	if x.DryRun != nil {
		return time.Now()
	}
	return x.Started
}

// callerBy returns the function that identifies the caller of a request. Requests of the same caller are counted
// together.
func callerBy(by spec.RateBy) func(x *exchange.Exchange) (id uint64, known bool) {
	if header, ok := strings.CutPrefix(string(by), "header:"); ok {
		return func(x *exchange.Exchange) (uint64, bool) {
			if value := x.Request.FieldsFor(header).Get(header); len(value) > 0 {
				return Text(value), true
			}
			return client(x)
		}
	}
	switch by {
	case "route":
		return func(x *exchange.Exchange) (uint64, bool) { return Text([]byte(routeOf(x))), true }
	case "all":
		return func(*exchange.Exchange) (uint64, bool) { return 0, true }
	case "tenant":
		return func(x *exchange.Exchange) (uint64, bool) { return Text([]byte(x.Tenant)), x.Tenant != "" }
	case "caller":
		return func(x *exchange.Exchange) (uint64, bool) {
			if x.Principal != "" {
				return principal(x), true
			}
			return client(x)
		}
	default:
		return client
	}
}

func client(x *exchange.Exchange) (id uint64, known bool) {
	return Address(x.Request.Client), x.Request.Client.IsValid()
}
