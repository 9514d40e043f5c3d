package rate

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"grapevine/gateway/errcode"
	"grapevine/gateway/exchange"
	"grapevine/gateway/limit/usage"
	"grapevine/gateway/spec"
)

// quota is the quota of a policy.
type quota struct {
	usage.Rule
	counts *usage.Quotas
}

func newQuota(s *spec.Quota, counts *usage.Quotas) *quota {
	if s == nil {
		return nil
	}
	return &quota{usage.Rule{Limit: int64(s.Limit), Monthly: s.Period != "day"}, counts}
}

var countedRoute exchange.Slot[*string]

// CountAs returns a step after which policies with by=route count a request for another route than the one that serves it.
func CountAs(route string) exchange.Step {
	return exchange.Step{Name: "inherited quota", Request: func(x *exchange.Exchange) bool {
		countedRoute.Set(x, &route)
		return true
	}}
}

// routeOf returns the route for which a request counts.
func routeOf(x *exchange.Exchange) string {
	if other := countedRoute.Get(x); other != nil {
		return *other
	}
	return x.Route
}

// accountOf returns what the policy's quota counts a request for. known is false if that is nobody.
func (p *policy) accountOf(x *exchange.Exchange) (c usage.Caller, known bool) {
	c.Policy = p.name
	switch p.spec.By {
	case "all":
		c.Kind = usage.All
		return c, true
	case "route":
		c.Kind, c.Name = usage.Route, routeOf(x)
	case "tenant":
		c.Kind, c.Name = usage.Tenant, x.Tenant
	default:
		c.Kind, c.Realm, c.Issuer, c.Name = kindOf(x), x.Realm.Name, x.Realm.Issuer, x.Principal
		if c.Name == "" && c.Kind == usage.ProviderUser && x.Identity != nil { // a valid token without a subject is not anonymous
			c.Kind, c.Name = usage.Client, cmp.Or(textClaim(x, "client_id"), textClaim(x, "azp"), "unknown")
		}
	}
	return c, c.Name != ""
}

func textClaim(x *exchange.Exchange, name string) string {
	text, _ := x.Identity.Claims[name].(string)
	return text
}

func kindOf(x *exchange.Exchange) usage.Kind {
	switch x.Realm.Kind {
	case consumerRealm.Kind:
		if !strings.Contains(x.Principal, ":") { // otherwise it is one of a route's own users
			return usage.Consumer
		}
	case "provider":
		return usage.ProviderUser
	case "forwardAuth":
		return usage.ForwardAuthUser
	case "step":
		return usage.StepUser
	}
	return usage.OtherUser
}

// checkQuota refuses a request whose quota is used up. Otherwise it notes the quota for Charge.
func (p *policy) checkQuota(x *exchange.Exchange) bool {
	i := p.noteQuota(x)
	if i == nil {
		return true
	}
	decision, left := p.quota.counts.Peek(i.key, i.period, p.quota.Limit)
	i.left = left
	if x.DryRun != nil {
		x.DryRun.Note(fmt.Sprintf("%d more in %s; the quota %s is %s", left, i.period, p.name, i.describeQuota()))
	}
	return i.admits(x, decision)
}

// admitExempt applies the policy to a request for which isExempt holds. Only the quota applies, and only to identified callers: a
// customer must not get free requests from a backend that ignores the path.
func (p *policy) admitExempt(x *exchange.Exchange) bool {
	switch {
	case p.quota == nil:
		return true
	case p.spec.By == "caller" || isIdentified(x):
		return p.checkQuota(x)
	}
	if i := p.noteQuota(x); i != nil { // a later step may identify the caller
		i.ifIdentified = true
	}
	return true
}

func isIdentified(x *exchange.Exchange) bool { return x.Principal != "" || x.Identity != nil }

// noteQuota adds the quota to the request's bill. It returns nil if it counts nobody, or is there already. A policy bills one
// account for a request, so the consumer of a plan replaces the user that the same policy has noted on the route.
func (p *policy) noteQuota(x *exchange.Exchange) *item {
	caller, known := p.accountOf(x)
	if !known {
		if p.spec.Limit == 0 { // otherwise the window reports whether the caller is unknown
			p.unattributed(x)
		}
		return nil
	}
	bill := billOf(x)
	from := len(bill.keys)
	bill.keys = caller.AppendKey(bill.keys)
	at := slices.IndexFunc(bill.items, func(i item) bool { return i.key != nil && i.policy.name == p.name })
	if at < 0 {
		at = len(bill.items)
		bill.items = append(bill.items, item{})
	}
	i := &bill.items[at]
	if bytes.Equal(i.key, bill.keys[from:]) { // for example, of both the edge and the route
		return nil
	}
	now := p.quota.counts.Date()
	i.policy, i.key, i.period, i.at = p, bill.keys[from:], usage.PeriodAt(now, p.quota.Monthly), now
	bill.hasHeaders = bill.hasHeaders || p.spec.Headers
	return i
}

// Charge returns the step that reserves a request in the quotas that it has passed. It belongs after all limits. The request
// counts as soon as it is exchange.Exchange.Billable.
func Charge() exchange.Step { return exchange.Step{Name: "quota", Request: reserve, Response: settle} }

func reserve(x *exchange.Exchange) bool {
	bill := bills.Get(x)
	if bill == nil || x.DryRun != nil {
		return true
	}
	for n := range bill.items {
		i := &bill.items[n]
		i.ifIdentified = i.ifIdentified && !isIdentified(x)
		if i.key == nil || i.ifIdentified {
			continue
		}
		var decision usage.Decision
		i.reservation, decision, i.left = i.policy.quota.counts.Reserve(i.key, i.period, i.policy.quota.Limit)
		if !i.admits(x, decision) { // another request has taken the rest since checkQuota
			return false
		}
		x.OnReached = commit
	}
	return true
}

func commit(x *exchange.Exchange) {
	if bill := bills.Get(x); bill != nil {
		for n := range bill.items {
			bill.items[n].reservation.Commit(x.Started)
		}
	}
}

func settle(x *exchange.Exchange) {
	switch bill := bills.Get(x); {
	case bill == nil:
	case x.Billable():
		commit(x)
	default:
		bill.cancel()
	}
}

// admits responds to a request unless the item's quota admits it.
func (i *item) admits(x *exchange.Exchange, decision usage.Decision) bool {
	p := i.policy
	if decision == usage.Admitted {
		return true
	}
	x.DryRun.GovernedBy("quota in gateway/policies/" + p.name)
	switch decision {
	case usage.TooManyCallers:
		x.Fail(errcode.TooManyCallers.Problem("The gateway has reached its limit of callers with a quota."))
	case usage.Reserved:
		i.reset = reservedRetry
		i.refuse(x, fmt.Sprintf("The rest of the quota of %s is reserved for requests in progress. Try again soon.", i.describeQuota()))
	default:
		i.refuse(x, fmt.Sprintf("The quota of %s is used up. It is renewed at %s.", i.describeQuota(), i.period.End().Format(time.RFC3339)), noRetry)
	}
	if x.DryRun == nil {
		p.tally.count(Counter.Limited)
	}
	return false
}

// reservedRetry is when a caller may try again if its waiting requests, which may still be refused, hold the rest of its quota.
const reservedRetry = 5 * time.Second

// noRetry keeps the clients of model APIs from sleeping until the period ends.
var noRetry = exchange.Field{Name: []byte("X-Should-Retry"), Value: []byte("false")}

func (i *item) refuse(x *exchange.Exchange, detail string, fields ...exchange.Field) {
	retryAfter := exchange.Field{Name: []byte("Retry-After"), Value: strconv.AppendInt(nil, i.seconds(), 10)}
	x.Fail(errcode.QuotaExceeded.Problem(detail, append(fields, retryAfter)...))
	i.refused = true
	bills.Get(x).hasHeaders = true
}

func (i *item) describeQuota() string {
	return fmt.Sprintf("%d requests in a %s", i.policy.quota.Limit, i.period.Unit())
}
