package rate

import (
	"regexp"
	"slices"
	"strconv"
	"sync"
	"time"

	"grapevine/gateway/exchange"
	"grapevine/gateway/limit/usage"
	"grapevine/internal/base/httpsyntax"
)

// bill lists the limits of a request that matter after their own step: quotas, which are charged later, and windows,
// which count it only once, and whose state the response may show.
type bill struct {
	items []item
	keys  []byte // memory of the items' keys
	// hasHeaders is set if the response shows one of the items.
	hasHeaders bool
}

// item is the state of a caller for the window or the quota of a policy.
type item struct {
	policy *policy
	left   int64
	reset  time.Duration // of a window, or of a quota whose rest is reserved

	subject uint64 // of a window, see policy.subjectOf

	// These are only set for a quota.
	key         []byte
	period      usage.Period
	at          time.Time // by the cluster's clock
	reservation usage.Reservation
	refused     bool
	// ifIdentified means that the quota doesn't apply, unless the caller is identified before it is charged.
	ifIdentified bool
}

var (
	bills       exchange.Slot[*bill]
	unusedBills = sync.Pool{New: func() any { return new(bill) }}
)

// billOf returns the bill of a request, and creates it if necessary.
func billOf(x *exchange.Exchange) *bill {
	b := bills.Get(x)
	if b == nil {
		b = unusedBills.Get().(*bill)
		bills.Set(x, b)
		x.OnFinish(b)
	}
	return b
}

// Finished implements exchange.Hook.
func (b *bill) Finished(*exchange.Exchange, error) {
	b.cancel() // the client may have left before there was a response
	clear(b.items)
	*b = bill{items: b.items[:0], keys: b.keys[:0]}
	unusedBills.Put(b)
}

// cancel gives back the reservations that were not committed.
func (b *bill) cancel() {
	for n := range b.items {
		if i := &b.items[n]; i.reservation.Cancel() {
			i.left++
		}
	}
}

// hasWindow reports whether the window of a policy has counted the request for a subject. b may be nil.
func (b *bill) hasWindow(policy string, subject uint64) bool {
	return b != nil && slices.ContainsFunc(b.items, func(i item) bool { return i.key == nil && i.policy.name == policy && i.subject == subject })
}

// noteWindow records the state of a window that has admitted the request.
func (b *bill) noteWindow(p *policy, subject uint64, r Result) {
	b.items = slices.DeleteFunc(b.items, func(i item) bool { return i.key == nil && i.policy.name == p.name })
	b.items = append(b.items, item{policy: p, subject: subject, left: int64(r.Remaining), reset: r.Reset})
	b.hasHeaders = b.hasHeaders || p.spec.Headers
}

// AddHeaders adds RateLimit and RateLimit-Policy to a response, for the policies with headers that its request has passed,
// and for a quota that has refused it. Call it after all steps, so that no cache stores them.
func AddHeaders(x *exchange.Exchange) {
	if b := bills.Get(x); b != nil && b.hasHeaders && x.Response.Status != 0 {
		b.addHeader(x, "RateLimit-Policy", (*item).appendPolicy)
		b.addHeader(x, "RateLimit", (*item).appendState)
	}
}

// currentFormat matches a list of names with parameters. Earlier drafts have "limit=100, remaining=99" and "100;w=60".
var currentFormat = sync.OnceValue(func() *regexp.Regexp {
	const member = httpsyntax.StructuredString + httpsyntax.StructuredParameters
	return regexp.MustCompile(`^` + member + `(?:[ \t]*,[ \t]*` + member + `)*$`)
})

// addHeader joins the items with the items of a backend or a refusal, because some clients read only one line. It replaces
// a value in another format, with which clients would have to ignore the whole field.
func (b *bill) addHeader(x *exchange.Exchange, name string, appendItem func(*item, []byte) []byte) {
	value := x.Scratch()
	if others := x.Response.Fields.Joined(name); others != nil && currentFormat().Match(others) {
		value = append(value, others...)
	}
	for n := range b.items {
		i := &b.items[n]
		if i.ifIdentified || (!i.policy.spec.Headers && !i.refused) {
			continue
		}
		if len(value) > 0 {
			value = append(value, ", "...)
		}
		value = appendItem(i, value)
	}
	if len(value) > 0 {
		x.Response.Fields.Set(name, x.Keep(value))
	}
}

// seconds returns the time until the caller's requests are renewed.
func (i *item) seconds() int64 {
	if i.key == nil || i.reset > 0 {
		return wholeSeconds(i.reset)
	}
	return wholeSeconds(i.period.End().Sub(i.at))
}

// appendName needs no escapes for the name of a policy. That name has no slash, so it differs from the names of quotas.
func (i *item) appendName(value []byte) []byte {
	value = append(append(value, '"'), i.policy.name...)
	if i.key != nil {
		value = append(append(value, '/'), i.period.Unit()...)
	}
	return append(value, '"')
}

func (i *item) appendPolicy(value []byte) []byte {
	if i.key == nil {
		return append(value, i.policy.refusal.policy...)
	}
	value = strconv.AppendInt(append(i.appendName(value), ";q="...), i.policy.quota.Limit, 10)
	return strconv.AppendInt(append(value, ";w="...), wholeSeconds(i.period.End().Sub(i.period.Start())), 10)
}

func (i *item) appendState(value []byte) []byte {
	value = strconv.AppendInt(append(i.appendName(value), ";r="...), i.left, 10)
	return strconv.AppendInt(append(value, ";t="...), i.seconds(), 10)
}
