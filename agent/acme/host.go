package acme

import (
	"cmp"
	"context"
	"crypto/x509"
	"encoding/json"
	"errors"
	"strings"
	"time"

	"github.com/mholt/acmez/v3/acme"

	"grapevine/gateway/spec"
	"grapevine/internal/base/sleep"
	"grapevine/kv"
)

const (
	// The wait after a failed order doubles from firstRetry to lastRetry.
	firstRetry = time.Minute
	lastRetry  = 6 * time.Hour
	// queryEvery is the interval at which renewal information (RFC 9773) is requested if the server names none. The
	// server's interval is kept between firstRetry and longestQuery.
	queryEvery   = 6 * time.Hour
	longestQuery = 24 * time.Hour
	maxQueries   = 8 // at the same time
)

// host decides when the certificate of one host is ordered.
type host struct {
	*term
	name   string
	origin spec.HostOrigin
	key    kv.Key // its certificateKey

	pair      pair          // from the configured authority
	retry     time.Duration // the wait after the last order; 0: it has not failed
	account   string        // URL of the account that has ordered pair, if known
	advice    acme.RenewalInfo
	nextQuery time.Time

	queued       bool     // it waits for a budget
	reserved     []kv.Key // the budgets in which it has reserved its next order
	failedBy     string   // the type of its last challenge, if that has failed
	validation   validation
	leaveChanges func() // leaves the queue changes

	// These are only for the hosts of tenants and announcements.
	reachedBy string // the type of challenge whose port has passed the last check
	paid      bool   // its domain has been charged for its next certificate
}

// keep obtains and renews the certificate until ctx is done. authorities are those that have certificates in the store.
func (h *host) keep(ctx context.Context, authorities []string) {
	if err := h.markLatest(ctx, authorities); err != nil {
		h.o.Logger.Warn("can't record the state of a certificate", "host", h.name, "err", err)
	}
	for wait := h.resume(); sleep.For(ctx, wait) && ctx.Err() == nil; {
		wait = h.step(ctx)
	}
	if h.paid && h.lasting.Err() == nil { // the host is gone before its order has begun
		h.save(nil)
	}
}

// markLatest stores the certificate again if another authority has a later one, as after a return to an earlier
// authority. So this one stays in use if the configuration is deleted, or names yet another authority.
func (h *host) markLatest(ctx context.Context, authorities []string) error {
	view := h.o.Store.View()
	chain, stored := h.load(view, h.key+".crt")
	for _, other := range authorities {
		if _, later := h.load(view, certificateKey(other, h.name)+".crt"); chain != nil && later.After(stored) {
			ops, err := h.seal(h.key, map[kv.Key][]byte{".crt": chain})
			if err == nil {
				_, err = h.write(ctx, "return to the certificate for "+h.name, ops...)
			}
			return err
		}
	}
	return nil
}

// step orders the certificate if it is due, and returns the time until the next step.
func (h *host) step(ctx context.Context) time.Duration {
	if h.isCovered(h.config, h.name, h.origin) || h.awaitsWildcard() {
		h.save(nil)
		return coverCheck
	}
	if wait := h.untilDue(ctx); wait > 0 {
		h.save(nil) // a failure with another authority, or of another leader
		return min(wait, h.o.RenewCheck)
	}
	// A host and its wildcard have the same DNS record, and many DNS programs can set only one value.
	done, err := h.turn(ctx, strings.TrimPrefix(h.name, "*."))
	if err != nil {
		return 0
	}
	defer done()
	defer h.release()
	if wait := h.admit(ctx); wait > 0 {
		return wait
	}
	if h.config.usesDNS(h.name, h.origin) {
		h.leaveChanges, _ = h.changes.enter(ctx, h.priority(h.retry > 0))
		defer h.leaveChanges()
	}
	if h.pause() == nil {
		leave, ok := h.orders.enter(ctx, h.priority(h.retry > 0))
		defer leave()
		if !ok || !h.pace(ctx) {
			return 0
		}
		defer time.AfterFunc(slowOrder, leave).Stop()
	}
	if p := h.pause(); p != nil { // it may have begun while pace waited
		if !h.hasProblem(h.name) {
			h.fail(p, h.until(p.Until))
		}
		return min(h.until(p.Until), h.o.RenewCheck) // wake up in time to notice that redate has shortened the pause
	}
	return h.attempt(ctx)
}

func (h *host) isRenewal() bool { return h.pair.Certificate != nil }

// priority returns the host's place in a queue. repeated means that its last attempt has failed.
func (h *host) priority(repeated bool) priority {
	switch {
	case h.isRenewal():
		return ofRenewals
	case !h.origin.IsForeign():
		return ofOperators
	case repeated:
		return ofRetries
	}
	return ofNewHosts
}

// attempt orders the certificate, and returns the time until the next step.
func (h *host) attempt(ctx context.Context) time.Duration {
	if h.origin.IsForeign() {
		ctx = h.lasting // a service that restarts during its order must not need another one
	}
	done, err := h.turnAtRecord(ctx, h.name)
	if err != nil {
		return 0
	}
	defer done()
	_, hadRecord := readRecord(h.o.Store.View(), h.name)
	h.validation = validation{}
	leaf, err := h.order(ctx)
	if err == nil {
		h.retry, h.paid = 0, false
		h.o.Logger.Info("obtained a certificate", "host", h.name, "expires", leaf.NotAfter)
		if hadRecord {
			h.report(HostStatus{State: HostServed, NotAfter: leaf.NotAfter})
		}
		return max(poll, min(h.o.RenewCheck, h.until(leaf.NotAfter)/3)) // even if the server advises to renew it at once
	}
	return h.afterFailure(ctx, err)
}

// afterFailure records a failed attempt, and returns the time until the next step.
func (h *host) afterFailure(ctx context.Context, failure error) time.Duration {
	h.retry = min(max(2*h.retry, h.config.scaled(firstRetry)), h.config.scaled(lastRetry))
	wait, ops := h.retry, h.endChallenge(false)
	p, paused := errors.AsType[*pause](failure)
	if paused {
		wait = max(wait, h.until(p.Until))
		ops = append(ops, p.put(h.authority, h.name))
	} else if ctx.Err() != nil {
		if h.validation.url != "" {
			_, _ = h.write(ctx, "end of the challenge for "+h.name, ops...) // otherwise, the next term cleans up
		}
		return wait
	}
	if h.reserved != nil && h.origin.IsForeign() {
		_ = h.chargeOrder(ctx) // it has made no order, but an outage of the server must not fail all waiting hosts at once
	}
	if h.validation.requested {
		wait = max(wait, h.untilValidation())
	}
	h.fail(failure, wait, ops...)
	return wait
}

// untilDue returns the time until a third of the certificate's lifetime is left, or until the server advises to renew
// it, if that is earlier. Files that are missing or don't match are due at once.
func (h *host) untilDue(ctx context.Context) time.Duration {
	view, before := h.o.Store.View(), h.pair
	known := cmp.Or(before, (*h.pairs.Load())[h.key])
	h.pair = h.readPair(view, h.key, known)
	if h.pair.Certificate == nil {
		return 0
	}
	leaf := h.pair.TLS.Leaf
	if h.pair.Certificate != before.Certificate {
		h.readMetadata(view, leaf)
	}
	due := leaf.NotAfter.Add(-leaf.NotAfter.Sub(leaf.NotBefore) / 3)
	if now := h.o.Now(); now.Before(due) && !now.Before(h.nextQuery) {
		h.query(ctx, leaf)
	}
	if advised := h.advice.SelectedTime; !advised.IsZero() && advised.Before(due) {
		due = advised
	}
	return h.until(due)
}

// readMetadata takes what the server has said when it issued leaf. In data that feature level 1 has stored, the
// file may be missing or describe the previous certificate.
func (h *host) readMetadata(view kv.View, leaf *x509.Certificate) {
	h.account, h.advice, h.nextQuery = "", acme.RenewalInfo{}, time.Time{}
	var resource metadata
	var issued acme.Certificate
	data, _ := h.load(view, h.key+".json")
	if json.Unmarshal(data, &resource) != nil || json.Unmarshal(resource.IssuerData, &issued) != nil {
		return
	}
	h.account = issued.Account
	if id, err := acme.ARIUniqueIdentifier(leaf); err == nil && issued.RenewalInfo != nil && issued.RenewalInfo.UniqueIdentifier == id {
		h.advise(*issued.RenewalInfo, h.o.Now().Add(min(h.until(h.pair.stored), 0)))
	}
}

// query asks the server when to renew leaf. The answer is not stored, because that would fill the history.
func (h *host) query(ctx context.Context, leaf *x509.Certificate) {
	select {
	case h.queries <- struct{}{}:
		defer func() { <-h.queries }()
	case <-ctx.Done():
		return
	}
	client, transport := h.client()
	info, err := client.GetRenewalInfo(ctx, leaf)
	if err == nil {
		h.advise(info, h.o.Now())
		return
	}
	h.nextQuery = h.o.Now().Add(max(queryEvery, time.Until(transport.until)))
	if ctx.Err() == nil && !errors.Is(err, acme.ErrUnsupported) {
		h.o.Logger.Warn("the ACME server doesn't say when to renew a certificate", "host", h.name, "err", err)
	}
}

// advise takes renewal information that was received at a time.
func (h *host) advise(info acme.RenewalInfo, received time.Time) {
	if !info.SameWindow(h.advice) { // otherwise, keep the random time that was selected in it
		h.advice = info
	}
	wait := queryEvery
	if info.RetryAfter != nil {
		wait = min(max(info.RetryAfter.Sub(received), firstRetry), longestQuery)
	}
	h.nextQuery = received.Add(wait)
}
