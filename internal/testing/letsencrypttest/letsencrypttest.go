// Package letsencrypttest adds the limits of Let's Encrypt to a stand-in for an ACME server. The limits come from
// https://letsencrypt.org/docs/rate-limits/, and the texts of errors come from its server, Boulder.
package letsencrypttest

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"
)

// Limits has the token buckets of one account. The zero value is ready to use. It is safe for concurrent use.
type Limits struct {
	// Speedup divides all periods; 0: 1.
	Speedup int

	mu       sync.Mutex           // guards the fields below
	full     map[string]time.Time // when each bucket has refilled
	issued   map[string]bool      // by host
	exceeded []string
}

type bucket struct {
	text   string // of the error, which also identifies the bucket
	size   int
	period time.Duration
}

func orders() bucket {
	return bucket{"too many new orders (300) from this account in the last 3h0m0s", 300, 3 * time.Hour}
}

func failures(host string) bucket {
	return bucket{fmt.Sprintf("too many failed authorizations (5) for %q in the last 1h0m0s", host), 5, time.Hour}
}

// certificates takes the last two labels of a host as its registered domain.
func certificates(host string) bucket {
	labels := strings.Split(host, ".")
	domain := strings.Join(labels[max(len(labels)-2, 0):], ".")
	return bucket{fmt.Sprintf("too many certificates (50) already issued for %q in the last 168h0m0s", domain), 50, 7 * 24 * time.Hour}
}

// AllowRequest counts a request, which may be for a nonce. If it returns false, it has responded.
func (l *Limits) AllowRequest(w http.ResponseWriter, nonce bool) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	b := bucket{"too many requests", 125, 125 * time.Second / 250}
	if nonce {
		b = bucket{"too many requests for nonces", 10, 10 * time.Second / 20}
	}
	if l.refuse(w, http.StatusServiceUnavailable, b) {
		return false
	}
	l.spend(b)
	return true
}

// AllowOrder counts a new order. If it returns false, it has responded. Unlike Let's Encrypt, it never reuses an order.
func (l *Limits) AllowOrder(w http.ResponseWriter, host string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.refuse(w, http.StatusTooManyRequests, failures(host)) {
		return false
	}
	if l.issued[host] { // a renewal
		return true
	}
	if l.refuse(w, http.StatusTooManyRequests, certificates(host)) || l.refuse(w, http.StatusTooManyRequests, orders()) {
		return false
	}
	l.spend(orders())
	return true
}

// Failed counts a failed validation.
func (l *Limits) Failed(host string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.spend(failures(host))
}

// Issued counts a certificate.
func (l *Limits) Issued(host string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.issued == nil {
		l.issued = map[string]bool{}
	}
	if !l.issued[host] {
		l.spend(certificates(host))
	}
	l.issued[host] = true
}

// Exceeded returns the text of each refusal so far.
func (l *Limits) Exceeded() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.exceeded)
}

// refill returns the time in which a bucket gets one token.
func (l *Limits) refill(b bucket) time.Duration {
	return b.period / time.Duration(b.size*cmp.Or(l.Speedup, 1))
}

func (l *Limits) spend(b bucket) {
	if l.full == nil {
		l.full = map[string]time.Time{}
	}
	l.full[b.text] = time.Now().Add(max(time.Until(l.full[b.text]), 0) + l.refill(b))
}

// refuse responds if a bucket is empty, and reports whether it has.
func (l *Limits) refuse(w http.ResponseWriter, status int, b bucket) bool {
	wait := max(time.Until(l.full[b.text]), 0) - time.Duration(b.size-1)*l.refill(b)
	if wait <= 0 {
		return false
	}
	l.exceeded = append(l.exceeded, b.text)
	w.Header().Set("Retry-After", fmt.Sprint(int(wait.Seconds())+1))
	w.Header().Set("Content-Type", "application/problem+json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(map[string]string{"type": "urn:ietf:params:acme:error:rateLimited", "detail": b.text})
	return true
}
