package acme

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/mholt/acmez/v3/acme"

	"grapevine/kv"
)

// The budgets are charged in the store before the server counts anything, so the next leader knows all counts. A host
// that waits for its order has only a reservation, which ends with the term.

var errNoBudget = errors.New("the limit of orders in an hour allows no further one")

// lockBudgets keeps other hosts from changing a budget or a reservation until unlock is called.
func (t *term) lockBudgets(p priority) (unlock func()) {
	unlock, _ = t.spending.enter(context.Background(), p)
	return unlock
}

// orderBudgets returns the budgets for the host's next order. Let's Encrypt doesn't count renewals.
func (h *host) orderBudgets() []budget {
	if h.isRenewal() {
		return nil
	}
	return h.config.orderBudgets(h.origin, h.retry > 0, h.o.Now())
}

// untilOrder returns the time until the budgets allow an order beside the reserved ones. They must be locked.
func (h *host) untilOrder(view kv.View) (wait time.Duration) {
	for _, b := range h.orderBudgets() {
		b.reserved += float64(h.reservations[b.key])
		wait = max(wait, b.wait(view))
	}
	return wait
}

// reserve reserves the next order, and charges the first certificate of a tenant's or an announced host to its domain.
// If a budget is used up, reserve returns the time until the next step.
func (h *host) reserve() time.Duration {
	if h.reserved != nil || h.orderBudgets() == nil {
		h.queued = false
		return 0
	}
	unlock := h.lockBudgets(h.priority(h.retry > 0))
	defer unlock()
	if h.lasting.Err() != nil {
		return poll
	}
	view, domain := h.o.Store.View(), h.config.domainBudget(h.name, h.o.Now())
	var domainWait time.Duration
	var charge []kv.Op
	if h.origin.IsForeign() && !h.paid {
		domainWait = domain.wait(view)
		charge = append(charge, domain.charge(view, 1))
	}
	orderWait := h.untilOrder(view)
	h.queued = domainWait+orderWait > 0
	before, there := readRecord(view, h.name)
	r := h.newRecord(HostOrdered, "")
	switch {
	case there && before.State == "" && h.retry > 0: // a failure lasts until an order succeeds
		r.Problem, r.State = before.Problem, ""
	case domainWait > 0:
		r.State, r.Error = "", fmt.Sprintf("the weekly budget for %s is used up", registeredDomain(h.name))
	case orderWait > 0:
		r.Error = "it waits for the limit of orders in an hour"
	}
	if h.queued {
		unlock()
		r.Paid = h.paid
		beginsToFail := r.State == "" && before.State != ""
		if !before.Queued || beginsToFail { // the budgets may take turns, which is not worth a write
			h.writeRecord(r)
		}
		return min(max(domainWait, orderWait), h.o.RenewCheck) // a failed order of another host is refunded
	}
	r.Paid = h.origin.IsForeign()
	changed := charge != nil || before.Queued
	if changed && !h.writeRecord(r, charge...) {
		return poll
	}
	h.paid = r.Paid
	for _, b := range h.orderBudgets() {
		h.reserved = append(h.reserved, b.key)
		h.reservations[b.key]++
	}
	return 0
}

// chargeOrder charges one request for a new order. Without a reservation, it returns errNoBudget if a budget is used up.
func (h *host) chargeOrder(ctx context.Context) error {
	if h.orderBudgets() == nil {
		return nil
	}
	defer h.lockBudgets(ofRequests)()
	view := h.o.Store.View()
	if h.reserved == nil && h.untilOrder(view) > 0 {
		return errNoBudget
	}
	var ops []kv.Op
	for _, b := range h.orderBudgets() {
		ops = append(ops, b.charge(view, 1))
	}
	h.endReservation()
	_, err := h.write(ctx, "order for "+h.name, ops...)
	return err
}

// release gives back a reservation that has not been used.
func (h *host) release() {
	if h.reserved != nil {
		defer h.lockBudgets(ofRequests)()
		h.endReservation()
	}
}

// endReservation must be called with the budgets locked.
func (h *host) endReservation() {
	for _, key := range h.reserved {
		h.reservations[key]--
	}
	h.reserved = nil
}

func (h *host) failureBudget() budget { return h.config.failureBudget(h.name, h.retry > 0, h.o.Now()) }

// untilValidation returns the time until the host may risk another failed validation.
func (h *host) untilValidation() time.Duration { return h.failureBudget().wait(h.o.Store.View()) }

// beginChallenge executes the operations that prepare a challenge. It charges the validation as a failed one, because
// this leader may never learn the result.
func (h *host) beginChallenge(ctx context.Context, c acme.Challenge, ops ...kv.Op) (kv.Rev, error) {
	ops = append(ops, h.failureBudget().charge(h.o.Store.View(), 1))
	rev, err := h.write(ctx, "challenge for "+h.name, ops...)
	if err == nil {
		h.validation = validation{url: c.URL}
	}
	return rev, err
}

// validation is the last one that an attempt has prepared.
type validation struct {
	url       string  // of its challenge; empty: there is none
	requested bool    // the server has been asked to validate
	ending    []kv.Op // for the transaction with the result of the attempt
}

// endChallenge returns the operations that end the attempt's challenge. They refund a validation that can't have failed.
func (h *host) endChallenge(issued bool) []kv.Op {
	ops := append([]kv.Op{kv.Delete(challengeKey(h.authority, h.name))}, h.validation.ending...)
	if h.validation.url != "" && (issued || !h.validation.requested) {
		ops = append(ops, h.failureBudget().charge(h.o.Store.View(), -1))
	}
	return ops
}
