// Package inflight counts the bytes of requests and responses that a gateway holds in memory, and limits their sum.
//
// Bytes that have arrived must be held, so they may exceed the budget, and the gateway then rejects new requests.
// Memory that a request can do without is granted only while the budget has room to spare.
package inflight

import (
	"sync"
	"sync/atomic"

	"grapevine/gateway/exchange"
)

// Budget is safe for concurrent use. A nil or zero Budget has no limit, and counts nothing.
type Budget struct{ limit, used atomic.Int64 }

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
	Budget *Budget // may be nil
	held   int64
}

// Set records how many bytes the owner holds now.
func (a *Account) Set(bytes int) {
	if !a.Budget.On() {
		bytes = 0
	}
	if change := int64(bytes) - a.held; change != 0 {
		a.held += change
		a.Budget.used.Add(change)
	}
}

// Try is like Set for bytes that are not essential. It changes nothing and returns false unless the budget spares them.
func (a *Account) Try(bytes int) bool {
	more := bytes - int(a.held)
	if more > 0 && !a.Budget.Spares(more) {
		return false
	}
	a.Set(bytes)
	return true
}

// Claim is an Account that is safe for concurrent use, and holds nothing after its end. A nil Claim counts nothing.
type Claim struct {
	mu      sync.Mutex // guards account
	account Account
}

// NewClaim returns a claim on b, or nil if b has no limit. The caller must call End.
func (b *Budget) NewClaim() *Claim {
	if !b.On() {
		return nil
	}
	return &Claim{account: Account{Budget: b}}
}

// ClaimFor returns a claim that ends with an exchange, or nil if that has no budget.
func ClaimFor(x *exchange.Exchange) *Claim {
	c := Of(x).NewClaim()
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
		c.account.Budget = nil
	}
}

// Finished implements exchange.Hook.
func (c *Claim) Finished(*exchange.Exchange, error) { c.End() }
