package acme

import (
	"cmp"
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"math/big"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"grapevine/internal/testing/letsencrypttest"
)

const day = 24 * time.Hour

// authority is an ACME server without a network, for tests in fake time. Its validations succeed, unless fails is set.
type authority struct {
	name     string // its host, and the issuer of its certificates
	validity time.Duration
	key      *ecdsa.PrivateKey
	limits   *letsencrypttest.Limits // nil: it has none
	// fails reports whether a validation with a type of challenge fails. It may be nil.
	fails  func(host, challenge string) bool
	offers []string // the types of challenges

	mu       sync.Mutex // guards the fields below
	requests []string   // the step of each, and its host if it has one
	orders   []*fakeOrder
	accounts int
	forgot   int                // the number of accounts that it no longer knows
	refusals map[string]refusal // by the element of requests
	solved   map[string]string  // the type of the last challenge of each host
	stuck    map[string]bool    // hosts whose validation never ends
	renewAt  time.Time          // its advice for all certificates; zero: after their end
}

type refusal struct {
	status     int
	retryAfter string
	detail     string
	kind       string // of the problem; empty: rateLimited
	times      int    // 0: always
}

type fakeOrder struct {
	host, replaces string
	valid, failed  bool
	chain          []byte
}

func newAuthority(validity time.Duration) *authority {
	key, _, _ := newKey()
	// The name is unique, because acmez remembers directories.
	return &authority{
		name: strings.ToLower(rand.Text()) + ".test", validity: validity, key: key, offers: []string{"http-01", "tls-alpn-01", "dns-01"},
		refusals: map[string]refusal{}, solved: map[string]string{}, stuck: map[string]bool{},
	}
}

func (a *authority) config(hosts ...string) *Config {
	return &Config{Directory: "https://" + a.name + "/dir", Email: "Ops+x@example.com", Hosts: slices.Sorted(slices.Values(hosts))}
}

func (a *authority) change(f func()) {
	a.mu.Lock()
	defer a.mu.Unlock()
	f()
}

func (a *authority) count(request string) (n int) {
	a.change(func() {
		n = len(slices.DeleteFunc(slices.Clone(a.requests), func(r string) bool { return r != request }))
	})
	return n
}

func decode(text string, into any) {
	data, _ := base64.RawURLEncoding.DecodeString(text)
	json.Unmarshal(data, into)
}

type object = map[string]any

func (a *authority) RoundTrip(r *http.Request) (*http.Response, error) {
	if err := r.Context().Err(); err != nil {
		return nil, err
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	w := httptest.NewRecorder()
	w.Header().Set("Replay-Nonce", rand.Text())
	w.Header().Set("Content-Type", "application/json")
	if answer := a.answer(w, r); answer != nil {
		json.NewEncoder(w).Encode(answer)
	}
	return w.Result(), nil
}

func (a *authority) answer(w http.ResponseWriter, r *http.Request) object {
	var signed struct{ Protected, Payload string }
	var header struct{ KID string }
	var payload struct {
		Identifiers   []struct{ Value string }
		CSR, Replaces string
	}
	if r.Body != nil {
		json.NewDecoder(r.Body).Decode(&signed)
		decode(signed.Protected, &header)
		decode(signed.Payload, &payload)
	}
	base := "https://" + a.name + "/"
	step, id, _ := strings.Cut(r.URL.Path[1:], "/")
	request, o := step, new(fakeOrder)
	if n, err := strconv.Atoi(id); err == nil {
		o = a.orders[n]
	} else if step == "new" {
		id, o.host, o.replaces = strconv.Itoa(len(a.orders)), payload.Identifiers[0].Value, payload.Replaces
		a.orders = append(a.orders, o)
	}
	if o.host != "" {
		request += " " + o.host
	}
	a.requests = append(a.requests, request)
	fail := func(status int, kind string) object {
		w.Header().Set("Content-Type", "application/problem+json")
		w.WriteHeader(status)
		return object{"type": "urn:ietf:params:acme:error:" + kind}
	}
	if refused, is := a.refusals[request]; is {
		w.Header().Set("Retry-After", refused.retryAfter)
		refused.times--
		a.refusals[request] = refused
		if refused.times == 0 {
			delete(a.refusals, request)
		}
		problem := fail(refused.status, cmp.Or(refused.kind, "rateLimited"))
		problem["detail"] = refused.detail
		return problem
	}
	if a.limits != nil && !a.withinLimits(w, step, o.host) {
		return nil
	}
	if n, err := strconv.Atoi(strings.TrimPrefix(header.KID, base+"user/")); err == nil && n <= a.forgot {
		return fail(400, "accountDoesNotExist")
	}
	if step == "challenge" {
		a.validate(o, r.URL.RawQuery)
	}
	status := map[bool]string{false: "pending", true: "valid"}[o.valid]
	if o.failed {
		status = "invalid"
	}
	challenge := func(kind string) object {
		c := object{"type": kind, "url": base + "challenge/" + id + "?" + kind, "token": "token" + id, "status": status}
		if o.failed {
			c["error"] = object{"type": "urn:ietf:params:acme:error:connection", "detail": "the validation has failed"}
		}
		return c
	}
	switch step {
	case "dir":
		return object{"newNonce": base + "nonce", "newAccount": base + "account", "newOrder": base + "new", "renewalInfo": base + "advice"}
	case "nonce":
		return nil
	case "account":
		a.accounts++
		w.Header().Set("Location", fmt.Sprint(base, "user/", a.accounts))
		return object{"status": "valid"}
	case "advice":
		at := a.renewAt
		if at.IsZero() {
			at = time.Now().Add(a.validity)
		}
		w.Header().Set("Retry-After", "21600")
		return object{"suggestedWindow": object{"start": at, "end": at.Add(time.Minute)}}
	case "challenge":
		return challenge("http-01")
	case "authz":
		identifier := object{"type": "dns", "value": strings.TrimPrefix(o.host, "*.")}
		var challenges []object
		for _, kind := range a.offers {
			challenges = append(challenges, challenge(kind))
		}
		return object{"status": status, "identifier": identifier, "challenges": challenges}
	case "cert":
		w.Header().Set("Content-Type", "application/pem-certificate-chain")
		w.Write(o.chain)
		return nil
	case "finalize":
		der, _ := base64.RawURLEncoding.DecodeString(payload.CSR)
		csr, _ := x509.ParseCertificateRequest(der)
		leaf := &x509.Certificate{SerialNumber: big.NewInt(int64(len(a.requests))), DNSNames: csr.DNSNames, NotBefore: time.Now(), NotAfter: time.Now().Add(a.validity)}
		der, _ = x509.CreateCertificate(rand.Reader, leaf, &x509.Certificate{Subject: pkix.Name{CommonName: a.name}, SubjectKeyId: []byte{1}}, csr.PublicKey, a.key)
		o.chain = pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
	}
	w.Header().Set("Location", base+"order/"+id)
	return object{
		"status": status, "identifiers": []object{{"type": "dns", "value": o.host}},
		"authorizations": []string{base + "authz/" + id}, "finalize": base + "finalize/" + id, "certificate": base + "cert/" + id,
	}
}

// actAsLetsEncrypt gives the authority the limits of Let's Encrypt, and a name that the Manager takes for it.
func (a *authority) actAsLetsEncrypt(t *testing.T) {
	a.name += ".api.letsencrypt.org"
	a.limits = new(letsencrypttest.Limits)
	t.Cleanup(func() {
		if exceeded := a.limits.Exceeded(); exceeded != nil {
			t.Errorf("%d requests have exceeded a limit, the first: %s", len(exceeded), exceeded[0])
		}
	})
}

func (a *authority) withinLimits(w http.ResponseWriter, step, host string) bool {
	if !a.limits.AllowRequest(w, step == "nonce") {
		return false
	}
	if step == "finalize" {
		a.limits.Issued(host)
	}
	return step != "new" || a.limits.AllowOrder(w, host)
}

func (a *authority) validate(o *fakeOrder, challenge string) {
	a.solved[o.host] = challenge
	o.failed = a.fails != nil && a.fails(o.host, challenge)
	o.valid = !o.failed && !a.stuck[o.host]
	if o.failed && a.limits != nil {
		a.limits.Failed(o.host)
	}
}

func (a *authority) countOrders() (n int) {
	a.change(func() { n = len(a.orders) })
	return n
}
