package acme

import (
	"context"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"log/slog"
	"math/big"
	"net/http"
	"path"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"grapevine/gateway/certs"
	"grapevine/gateway/spec"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
)

// fixture is a term in fake time in which nothing runs by itself, so that a test can take single steps.
type fixture struct {
	*term
	l         *leader
	a         *authority
	end       context.CancelFunc // ends the term
	configErr atomic.Pointer[error]
	follows   atomic.Bool
	logs      testutil.Log
	writes    testutil.Log // the messages of all proposed transactions
}

func inTerm(t *testing.T, name string, test func(t *testing.T, f *fixture)) {
	t.Run(name, func(t *testing.T) {
		inFakeTime(t, func(t *testing.T, l *leader, a *authority) {
			f := &fixture{l: l, a: a}
			l.certs = certs.NewStore()
			l.Manager = New(Options{
				Name: "test", Store: l.store, Secrets: l.box, Spread: func(context.Context, kv.Rev) {}, Propose: f.propose,
				Leads: func() bool { return !f.follows.Load() }, Config: f.currentConfig,
				OnCertificates: func(list []*certs.Certificate) { l.certs.Set(certs.ACME, list) },
				Certificates:   l.certs, OnState: func(s HostStatus) { l.states <- s },
				Logger: slog.New(slog.NewTextHandler(&f.logs, nil)),
			})
			l.internet.connect(l.Manager)
			l.transport = func(*Config) http.RoundTripper { return a }
			lasting, end := context.WithCancel(t.Context())
			defer end()
			f.end = end
			f.term = &term{
				Manager: l.Manager, running: t.Context(), lasting: lasting, began: time.Now(), config: a.config(), authority: authorityOf(a.config()),
				http: a, queries: make(chan struct{}, 1), turns: map[string]chan struct{}{}, reservations: map[kv.Key]int{},
				orders: &queue{free: 1}, checks: &queue{free: 1}, changes: &queue{free: 1}, spending: &queue{free: 1},
			}
			f.config.Origins = map[string]spec.HostOrigin{}
			f.publish()
			test(t, f)
		})
	})
}

func (f *fixture) propose(ctx context.Context, txn kv.Txn) (kv.Result, error) {
	f.writes.Write([]byte(txn.Message + "\n"))
	if f.l.noQuorum.Load() {
		return kv.Result{}, errors.New("no quorum")
	}
	return f.l.log.Propose(ctx, txn)
}

func (f *fixture) currentConfig() (*Config, error) {
	if err := f.configErr.Load(); err != nil {
		return nil, *err
	}
	return f.l.config.Load(), nil
}

// publish lets the Manager read the changes to f.config.
func (f *fixture) publish() {
	f.l.config.Store(new(*f.config))
	f.readConfig()
}

// add configures a host.
func (f *fixture) add(name string, origin spec.HostOrigin) *host {
	f.config.Hosts = slices.Compact(slices.Sorted(slices.Values(append(f.config.Hosts, name))))
	f.config.Origins[name] = origin
	f.publish()
	return &host{term: f.term, name: name, origin: origin, key: certificateKey(f.authority, name)}
}

// startManager runs the Manager, with terms of its own, until the test ends.
func (f *fixture) startManager() {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { f.Run(ctx) })
	f.l.stop = func() { cancel(); running.Wait() }
	pass(5 * time.Second)
}

// issue stores a certificate that is valid between two times, which are relative to now.
func (f *fixture) issue(name string, from, to time.Duration) *certs.Certificate {
	key, keyPEM, _ := newKey()
	leaf := &x509.Certificate{SerialNumber: big.NewInt(1), AuthorityKeyId: []byte{1}, DNSNames: []string{name}, NotBefore: in(from), NotAfter: in(to)}
	der, _ := x509.CreateCertificate(rand.Reader, leaf, leaf, key.Public(), key)
	files := certificateKey(f.authority, name)
	f.putFiles(files, map[kv.Key][]byte{".key": keyPEM, ".crt": pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})})
	return f.readPair(f.view(), files, pair{}).Certificate
}

func (f *fixture) putFiles(name kv.Key, files map[kv.Key][]byte) {
	ops, _ := f.seal(name, files)
	f.l.commit(ops...)
}

func (f *fixture) serve(list ...*certs.Certificate) { f.l.certs.Set(certs.ACME, list) }

func (f *fixture) view() kv.View { return f.l.store.View() }

func (f *fixture) putRecord(name string, r record) {
	r.Host = name
	f.l.commit(r.ops(name)...)
}

func (f *fixture) recordOf(name string) record {
	r, _ := readRecord(f.view(), name)
	return r
}

func (f *fixture) putPause(scope string, length time.Duration) {
	f.l.commit(putJSON(pauseKey(f.authority, scope), pause{At: in(0), Until: in(length), Reason: scope}))
}

func (f *fixture) spend(b budget, n float64) { f.l.commit(b.charge(f.view(), n)) }

// names returns the last segments of the keys under a prefix.
func (f *fixture) names(prefix string) string {
	var list []string
	for entry := range f.view().Under(prefix) {
		list = append(list, path.Base(string(entry.Key)))
	}
	return strings.Join(list, " ")
}

func in(d time.Duration) time.Time { return time.Now().Add(d).UTC() }

func canceled() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}

func timed(work func()) time.Duration {
	began := time.Now()
	work()
	return time.Since(began)
}

func same[T any](t *testing.T, what string, got, want T) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Errorf("%s: got %+v, want %+v", what, got, want)
	}
}

// wantError checks that err contains a text, or is nil if the text is empty.
func wantError(t *testing.T, err error, text string) {
	t.Helper()
	if (err == nil) != (text == "") || (err != nil && !strings.Contains(err.Error(), text)) {
		t.Errorf("got the error %v, want %q", err, text)
	}
}
