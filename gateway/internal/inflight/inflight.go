// Package inflight counts the bytes of requests and responses that a gateway holds in memory, and limits their sum.
//
// Bytes that have arrived must be held, so they may exceed the budget, and the gateway then rejects new requests.
// Memory that a request can do without is granted only while the budget has room to spare, and its holder may take
// more memory.
package inflight

import (
	"sync"
	"sync/atomic"

	"grapevine/gateway/exchange"
	"grapevine/internal/feature/pressure"
)

// Budget is safe for concurrent use. A nil or zero Budget has no limit, and counts nothing.
type Budget struct {
	// Memory is for the fronts, which have no exchange to get it from. It may be nil, and must not change during use.
	Memory      *pressure.Guard
	limit, used atomic.Int64
}

// Guard returns Memory, or nil for a nil Budget.
func (b *Budget) Guard() *pressure.Guard {
	if b == nil {
		return nil
	}
	return b.Memory
}

// SetLimit sets the limit in bytes; 0: none.
func (b *Budget) SetLimit(bytes int64) { b.limit.Store(bytes) }

// On reports whether there is a limit.
func (b *Budget) On() bool { return b != nil && b.limit.Load() > 0 }

// Limit returns the limit in bytes, or 0.
func (b *Budget) Limit() int64 { return b.limit.Load() }

// Used returns the bytes that are held.
func (b *Budget) Used() int64 { return b.used.Load() }

// Full reports whether new requests must be rejected.
func (b *Budget) Full() bool { return b.On() && b.used.Load() >= b.limit.Load() }

// Spares reports whether there is room for bytes that are not essential. They leave a quarter of the budget free, so
// that they alone never get a request rejected.
func (b *Budget) Spares(bytes int) bool {
	return !b.On() || b.used.Load()+int64(bytes) <= b.limit.Load()/4*3
}

var budgets exchange.Slot[*Budget]

// Attach makes b the budget of an exchange, if it has a limit.
func (b *Budget) Attach(x *exchange.Exchange) {
	if b.On() {
		budgets.Set(x, b)
	}
}

// Of returns the budget of an exchange, or nil.
func Of(x *exchange.Exchange) *Budget { return budgets.Get(x) }

// Account is one owner's part of a Budget. It is not safe for concurrent use. The owner must end with Set(0).
type Account struct {
	Budget *Budget          // may be nil
	Holder *pressure.Holder // may be nil
	// Needed is set if a request may fail without the bytes. Try then grants them until Holder refuses requests.
	Needed bool

	inBudget, inHolder int64
}

// AccountOf returns an empty account for bytes of an exchange.
func AccountOf(x *exchange.Exchange) Account { return Account{Budget: Of(x), Holder: pressure.Of(x)} }

// smallAccount is the size that a holder's estimate of an exchange includes.
const smallAccount = 64 << 10

// Set records how many bytes the owner holds now.
func (a *Account) Set(bytes int) {
	if change := int64(max(0, bytes-smallAccount)) - a.inHolder; change != 0 {
		a.inHolder += change
		a.Holder.Add(change)
	}
	if !a.Budget.On() {
		bytes = 0
	}
	if change := int64(bytes) - a.inBudget; change != 0 {
		a.inBudget += change
		a.Budget.used.Add(change)
	}
}

// Try is like Set for bytes that have not arrived yet. It changes nothing and returns false unless they can be spared.
func (a *Account) Try(bytes int) bool {
	more := bytes - int(a.inBudget)
	if more > 0 && !(a.Budget.Spares(more) && a.hasMemory(bytes)) {
		return false
	}
	a.Set(bytes)
	return true
}

func (a *Account) hasMemory(bytes int) bool {
	if a.Needed {
		return bytes <= smallAccount || !a.Holder.Refuses()
	}
	return a.Holder.Spares(int64(bytes) - a.inHolder)
}

// Claim is an Account that is safe for concurrent use, and holds nothing after its end. A nil Claim counts nothing.
type Claim struct {
	mu      sync.Mutex // guards account
	account Account
}

// NewClaim returns a claim for an empty account, or nil if nothing limits that. The caller must call End.
func NewClaim(a Account) *Claim {
	if !a.Budget.On() && a.Holder == nil {
		return nil
	}
	return &Claim{account: a}
}

// ClaimFor returns a claim for needed bytes, which ends with an exchange. It is nil if nothing limits them.
func ClaimFor(x *exchange.Exchange) *Claim {
	c := NewClaim(Account{Budget: Of(x), Holder: pressure.Of(x), Needed: true})
	if c != nil {
		x.OnFinish(c)
	}
	return c
}

// Try is like Account.Try.
func (c *Claim) Try(bytes int) bool {
	if c == nil {
		return true
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.account.Try(bytes)
}

// End releases the bytes.
func (c *Claim) End() {
	if c != nil {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.account.Set(0)
		c.account = Account{}
	}
}

// Finished implements exchange.Hook.
func (c *Claim) Finished(*exchange.Exchange, error) { c.End() }
