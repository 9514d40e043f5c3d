package acme

import (
	"cmp"
	"encoding/json"
	"math"
	"time"

	"golang.org/x/net/publicsuffix"

	"grapevine/gateway/spec"
	"grapevine/kv"
)

const budgetsPrefix = "cluster/acme-budgets"

// Let's Encrypt allows 50 new certificates a week for a registered domain, and 300 new orders in three hours for an
// account (https://letsencrypt.org/docs/rate-limits/). The defaults leave a fifth of each for the operator's own hosts.
const (
	week                     = 7 * 24 * time.Hour
	defaultWeeklyBudget      = 40
	orderPeriodHours         = 3
	letsEncryptOrdersPerHour = 80
)

// Let's Encrypt allows a host five failed validations at once, and then one in every 12 minutes. Retries use only three,
// and then one in every 21 minutes, which makes five in any hour.
const (
	maxFailures      = 5
	reservedFailures = 2 // for the first attempts after the operator has changed a setting
	failureEvery     = 21 * time.Minute
)

func (c *Config) ordersPerHour() int {
	if c.isLetsEncrypt() {
		return cmp.Or(c.OrdersPerHour, letsEncryptOrdersPerHour)
	}
	return cmp.Or(c.OrdersPerHour, int(time.Hour/orderEvery))
}

// scaled applies Speedup to the period of a limit or a pause.
func (c *Config) scaled(d time.Duration) time.Duration { return d / time.Duration(max(c.Speedup, 1)) }

// budget is a token bucket in the store. Like the limits of Let's Encrypt, it refills evenly.
type budget struct {
	key      kv.Key
	size     float64
	period   time.Duration // in which it refills completely
	reserved float64       // the part of size that this host may not use
	now      time.Time
}

// usage is the value of a budget's key.
type usage struct {
	Used float64   `json:"used"`
	At   time.Time `json:"at"`
}

// registeredDomain returns the domain that a host's owner has bought, or the host itself if it has none.
func registeredDomain(host string) string {
	domain, _ := publicsuffix.EffectiveTLDPlusOne(host)
	return cmp.Or(domain, host)
}

func (c *Config) budget(name string, size int, period time.Duration, now time.Time) budget {
	key := kv.Key(budgetsPrefix + "/" + authorityOf(c) + "/" + name)
	return budget{key: key, size: float64(size), period: c.scaled(period), now: now}
}

// domainBudget returns the budget for the first certificate of a tenant's or an announced host.
func (c *Config) domainBudget(host string, now time.Time) budget {
	return c.budget(safe(registeredDomain(host)), cmp.Or(c.WeeklyBudget, defaultWeeklyBudget), week, now)
}

// orderBudgets returns the budgets that each order for the first certificate of a host is charged to: the budget of tenants
// and announcements, and the budget of the whole account if its limit is known. repeated means that an attempt has failed
// before. Such orders get only half of their share, so that they can't keep new hosts waiting.
func (c *Config) orderBudgets(origin spec.HostOrigin, repeated bool, now time.Time) (list []budget) {
	const period = orderPeriodHours * time.Hour
	if origin.IsForeign() {
		foreign := c.budget(allHosts, c.ordersPerHour()*orderPeriodHours, period, now)
		if repeated {
			foreign.reserved = foreign.size / 2
		}
		list = append(list, foreign)
	}
	if !c.isLetsEncrypt() {
		return list
	}
	account := c.budget("@account", max(c.ordersPerHour(), letsEncryptOrdersPerHour)*orderPeriodHours*5/4, period, now)
	switch {
	case origin.IsForeign():
		account.reserved = account.size / 5
	case repeated:
		account.reserved = account.size / 10
	default:
		account.reserved = 1 // the server counts an order a moment later
	}
	return append(list, account)
}

// failureBudget returns the budget for the validations of a host. One that succeeds is refunded.
func (c *Config) failureBudget(host string, repeated bool, now time.Time) budget {
	b := c.budget("@failures/"+safe(host), maxFailures, maxFailures*failureEvery, now)
	if repeated {
		b.reserved = reservedFailures
	}
	return b
}

func (b budget) used(view kv.View) float64 {
	var u usage
	if entry, there := view.Get(b.key); !there || json.Unmarshal(entry.Value, &u) != nil {
		return 0
	}
	refilled := b.size * max(b.now.Sub(u.At), 0).Seconds() / b.period.Seconds() // an earlier leader's clock may be ahead
	return max(u.Used-refilled, 0)
}

// wait returns the time until the budget has another token, or 0.
func (b budget) wait(view kv.View) time.Duration {
	lacking := max(b.used(view)+1+b.reserved-b.size, 0)
	return time.Duration(math.Ceil(min(lacking/b.size, 1)*b.period.Seconds())) * time.Second
}

// charge returns the operation that uses n tokens of the budget. n is negative for a refund.
func (b budget) charge(view kv.View, n float64) kv.Op {
	used := b.used(view) + n
	if used <= 0 {
		return kv.Delete(b.key)
	}
	return putJSON(b.key, usage{Used: used, At: b.now.UTC()})
}
