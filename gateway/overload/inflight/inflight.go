// Package inflight counts the bytes of requests and responses that a gateway buffers in memory, and limits their sum.
//
// A Budget is the limit of the whole gateway. Each buffer records its size in an Account, or in a Claim if several
// goroutines use it. An account also reports to a pressure.Consumer, which counts the memory of one cluster or route.
//
// Bytes that have arrived can't be refused, so Account.Set always counts them. If they exceed the budget, the gateway
// rejects new requests. Account.Try asks before memory is taken, and fails if the budget or the consumer has no room.
package inflight

import (
	"sync"
	"sync/atomic"

	"grapevine/gateway/exchange"
	"grapevine/gateway/overload/pressure"
)

// Budget is safe for concurrent use. A nil or zero Budget has no limit, and counts nothing.
type Budget struct {
	// Memory is the node's memory guard, for the HTTP servers' decisions about whole connections. It may be nil, and must
	// not change during use.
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

// Used returns the sum of all accounts.
func (b *Budget) Used() int64 { return b.used.Load() }

// Full reports whether new requests must be rejected.
func (b *Budget) Full() bool { return b.On() && b.used.Load() >= b.limit.Load() }

// HasRoomFor reports whether optional bytes fit into three quarters of the budget. The last quarter stays free, so
// that optional bytes alone never cause a request to be rejected.
func (b *Budget) HasRoomFor(bytes int) bool {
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

// Account is one buffer's part of a Budget. It is not safe for concurrent use. Call Set(0) when the buffer is released.
type Account struct {
	Budget   *Budget            // may be nil
	Consumer *pressure.Consumer // may be nil
	// Needed is set if a request may fail without the bytes. Try then only requires that Consumer still admits
	// requests, and not that it has room for optional bytes.
	Needed bool

	inBudget, inConsumer int64 // the bytes that this account has added to each
}

// AccountOf returns an empty account for bytes of an exchange.
func AccountOf(x *exchange.Exchange) Account { return Account{Budget: Of(x), Consumer: pressure.Of(x)} }

// estimatedBytes is what a consumer already assumes for the body of an exchange. An account adds only the bytes above it.
const estimatedBytes = 64 << 10

// Set records how many bytes the buffer has now.
func (a *Account) Set(bytes int) {
	if change := int64(max(0, bytes-estimatedBytes)) - a.inConsumer; change != 0 {
		a.inConsumer += change
		a.Consumer.Add(change)
	}
	if !a.Budget.On() {
		bytes = 0
	}
	if change := int64(bytes) - a.inBudget; change != 0 {
		a.inBudget += change
		a.Budget.used.Add(change)
	}
}

// Try is like Set for bytes that have not arrived yet. It changes nothing and returns false if there is no room for them.
func (a *Account) Try(bytes int) bool {
	more := bytes - int(a.inBudget)
	if more > 0 && !(a.Budget.HasRoomFor(more) && a.consumerAllows(bytes)) {
		return false
	}
	a.Set(bytes)
	return true
}

func (a *Account) consumerAllows(bytes int) bool {
	if a.Needed {
		return bytes <= estimatedBytes || !a.Consumer.Refuses()
	}
	return a.Consumer.HasRoomFor(int64(bytes) - a.inConsumer)
}

// Claim is an Account that is safe for concurrent use, and counts nothing after End. A nil Claim counts nothing.
type Claim struct {
	mu      sync.Mutex // guards account
	account Account
}

// NewClaim returns a claim for an empty account, or nil if that has neither a limit nor a consumer. The caller must call End.
func NewClaim(a Account) *Claim {
	if !a.Budget.On() && a.Consumer == nil {
		return nil
	}
	return &Claim{account: a}
}

// ClaimFor returns a claim for needed bytes, which ends with an exchange. It is nil if nothing limits them.
func ClaimFor(x *exchange.Exchange) *Claim {
	c := NewClaim(Account{Budget: Of(x), Consumer: pressure.Of(x), Needed: true})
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
