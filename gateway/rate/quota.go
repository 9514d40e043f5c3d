package rate

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"time"

	"grapevine/gateway/exchange"
	"grapevine/gateway/internal/errcode"
	"grapevine/gateway/spec"
	"grapevine/internal/feature/usage"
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

// accountOf returns what the policy's quota counts a request for. known is false if that is nobody.
func (p *policy) accountOf(x *exchange.Exchange) (c usage.Caller, known bool) {
	c.Policy = p.name
	switch p.spec.By {
	case "all":
		c.Kind = usage.All
		return c, true
	case "route":
		c.Kind, c.Name = usage.Route, x.Route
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
	caller, known := p.accountOf(x)
	if !known {
		if p.spec.Limit == 0 { // otherwise the window reports whether the caller is unknown
			p.unattributed(x)
		}
		return true
	}
	bill := billOf(x)
	if bill.hasQuota(p.name) { // for example, of both the edge and the route
		return true
	}
	from := len(bill.keys)
	bill.keys = caller.AppendKey(bill.keys)
	now := p.quota.counts.Now()
	bill.items = append(bill.items, item{})
	i := &bill.items[len(bill.items)-1]
	i.policy, i.key, i.period, i.at = p, bill.keys[from:], usage.PeriodAt(now, p.quota.Monthly), now
	verdict, left := p.quota.counts.Peek(i.key, i.period, p.quota.Limit)
	i.left, bill.hasHeaders = left, bill.hasHeaders || p.spec.Headers
	if x.DryRun != nil {
		x.DryRun.Note(fmt.Sprintf("%d more in %s; the quota %s is %s", left, i.period, p.name, i.describeQuota()))
	}
	return i.admits(x, verdict)
}

// Charge returns the step that reserves a request in the quotas that it has passed. It belongs after all limits. The request
// counts once it is sent to a backend, or is answered without an error of the gateway.
func Charge() exchange.Step { return exchange.Step{Name: "quota", Request: reserve, Response: settle} }

func reserve(x *exchange.Exchange) bool {
	bill := bills.Get(x)
	if bill == nil || x.DryRun != nil {
		return true
	}
	for n := range bill.items {
		i := &bill.items[n]
		if i.key == nil {
			continue
		}
		var verdict usage.Verdict
		i.reservation, verdict, i.left = i.policy.quota.counts.Reserve(i.key, i.period, i.policy.quota.Limit)
		if !i.admits(x, verdict) { // another request has taken the rest since checkQuota
			return false
		}
	}
	x.OnAttempt = commit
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
	case x.Reason == "" || x.Attempts > 0: // the cache makes its attempts with another exchange
		commit(x)
	default:
		bill.cancel()
	}
}

// admits responds to a request unless the item's quota admits it.
func (i *item) admits(x *exchange.Exchange, verdict usage.Verdict) bool {
	p := i.policy
	if verdict == usage.Admitted {
		return true
	}
	x.DryRun.GovernedBy("quota in gateway/policies/" + p.name)
	if verdict == usage.TooManyCallers {
		x.Fail(errcode.TooManyCallers.Problem("The gateway has reached its limit of callers with a quota."))
	} else {
		x.Fail(errcode.QuotaExceeded.Problem(
			fmt.Sprintf("The quota of %s is used up. It is renewed at %s.", i.describeQuota(), i.period.End().Format(time.RFC3339)),
			exchange.Field{Name: []byte("Retry-After"), Value: strconv.AppendInt(nil, i.seconds(), 10)}))
		i.refused, bills.Get(x).hasHeaders = true, true
	}
	if x.DryRun == nil {
		p.tally.count(Counter.Limited)
	}
	return false
}

func (i *item) describeQuota() string {
	return fmt.Sprintf("%d requests in a %s", i.policy.quota.Limit, i.period.Unit())
}
