package acme

import (
	"cmp"
	"encoding/json"
	"math"
	"time"

	"golang.org/x/net/publicsuffix"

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

func (c *Config) ordersPerHour() int {
	if c.isLetsEncrypt() {
		return cmp.Or(c.OrdersPerHour, letsEncryptOrdersPerHour)
	}
	return cmp.Or(c.OrdersPerHour, int(time.Hour/orderEvery))
}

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

// budgets returns the budgets that the first certificate of a host is charged to. repeated means that an order has
// failed before. Such orders get only half of the account's budget, so that they can't keep new hosts waiting.
func (c *Config) budgets(host string, repeated bool, now time.Time) (domain, account budget) {
	prefix := budgetsPrefix + "/" + authorityOf(c) + "/"
	domain = budget{key: kv.Key(prefix + safe(registeredDomain(host))), size: float64(cmp.Or(c.WeeklyBudget, defaultWeeklyBudget)), period: week, now: now}
	account = budget{key: kv.Key(prefix + allHosts), size: float64(c.ordersPerHour() * orderPeriodHours), period: orderPeriodHours * time.Hour, now: now}
	if repeated {
		account.reserved = account.size / 2
	}
	return domain, account
}

func (b budget) used(view kv.View) float64 {
	var u usage
	if entry, there := view.Get(b.key); !there || json.Unmarshal(entry.Value, &u) != nil {
		return 0
	}
	refilled := b.size * max(b.now.Sub(u.At), 0).Seconds() / b.period.Seconds() // an earlier leader's clock may be ahead
	return max(u.Used-refilled, 0)
}

// wait returns the time until the budget allows another order, or 0.
func (b budget) wait(view kv.View) time.Duration {
	lacking := max(b.used(view)+1+b.reserved-b.size, 0)
	return time.Duration(math.Ceil(min(lacking/b.size, 1)*b.period.Seconds())) * time.Second
}

// charge returns the operation that uses n orders of the budget. n is negative for a refund.
func (b budget) charge(view kv.View, n float64) kv.Op {
	return putJSON(b.key, usage{Used: max(b.used(view)+n, 0), At: b.now.UTC()})
}
