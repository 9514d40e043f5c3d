package acme

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"grapevine/gateway/spec"
)

func TestSlowHostsGiveUpTheirPlaces(t *testing.T) {
	untilFree := func(q *queue) time.Duration {
		pass(0)
		return timed(func() {
			leave, _ := q.enter(context.Background(), ofRetries)
			leave()
		})
	}
	inTerm(t, "check", func(t *testing.T, f *fixture) {
		f.l.internet.point(shop, silent)
		go f.add(shop, spec.OriginTenant).step(t.Context())
		same(t, "wait", untilFree(f.checks), time.Second)
		pass(time.Minute)
	})
	inTerm(t, "order", func(t *testing.T, f *fixture) {
		f.a.stuck[shop] = true
		go f.add(shop, spec.OriginListed).step(f.lasting)
		same(t, "wait", untilFree(f.orders), 5*time.Second)
		f.end()
		pass(time.Minute)
	})
	inTerm(t, "none is kept after a step", func(t *testing.T, f *fixture) {
		f.withProvider(new(dnsService))
		f.a.refusals["new "+shop] = refusal{status: 403}
		own, tenant := f.add(shop, spec.OriginListed), f.add("a.test", spec.OriginTenant)
		own.step(t.Context())
		same(t, "wait", untilFree(f.orders)+untilFree(f.changes), 0)
		f.orders.enter(t.Context(), ofRequests)
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		tenant.step(ctx) // it is removed while it waits for its order
		same(t, "wait for a check", untilFree(f.checks), 0)
		same(t, "orders, reservations and turns", []int{f.a.countOrders(), len(tenant.reserved), len(f.turns)}, []int{1, 0, 0})
	})
}

func TestNewHostsAreOrderedBeforeRetries(t *testing.T) {
	for name, dns := range map[string]bool{"orders": false, "changes of DNS": true} {
		inTerm(t, name, func(t *testing.T, f *fixture) {
			q := f.orders
			if dns {
				f.withProvider(new(dnsService))
				q = f.changes
			}
			retry, fresh := f.add("retry.example.com", spec.OriginTenant), f.add(shop, spec.OriginTenant)
			retry.retry = time.Minute
			leave, _ := q.enter(t.Context(), ofRequests)
			for _, h := range []*host{retry, fresh} {
				go h.step(t.Context())
				pass(time.Second)
			}
			leave()
			pass(time.Minute)
			same(t, "orders", []string{f.a.orders[0].host, f.a.orders[1].host}, []string{shop, retry.name})
		})
	}
}

func TestPaces(t *testing.T) {
	inTerm(t, "orders", func(t *testing.T, f *fixture) {
		for range 10 {
			f.pace(t.Context())
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second-1)
		defer cancel()
		f.add(shop, spec.OriginListed).step(ctx)
		same(t, "orders and turns", f.a.countOrders()+len(f.turns), 0)
		same(t, "the twelfth", timed(func() { f.pace(t.Context()) }), time.Second+1)
	})
	const limited = "https://fake.api.letsencrypt.org/dir"
	for name, test := range map[string]struct {
		directory, method, url string
		want                   time.Duration
	}{
		"nonces":            {limited, http.MethodHead, "/nonce", 56 * time.Second / 16},
		"other requests":    {limited, http.MethodPost, "/order", time.Second / 200},
		"the directory":     {limited, http.MethodGet, limited, 0},
		"another authority": {"https://ca.test", http.MethodHead, "/nonce", 0},
	} {
		inTerm(t, name, func(t *testing.T, f *fixture) {
			f.config.Directory = test.directory
			_, m := f.add(shop, spec.OriginListed).client()
			began := time.Now()
			for range 61 {
				m.admit(httptest.NewRequest(test.method, test.url, nil))
			}
			same(t, "61 requests", time.Since(began), test.want)
		})
	}
}

func TestJobsFollowTheHosts(t *testing.T) {
	inTerm(t, "steps", func(t *testing.T, f *fixture) {
		f.l.buyWildcard()
		jobs := map[string]job{}
		step := func(when string, ended bool, origin spec.HostOrigin) {
			t.Helper()
			same(t, when, f.assign(jobs, f.latest.Load()), ended)
			same(t, when, jobs[shop].origin, origin)
			pass(0)
		}
		f.add(shop, spec.OriginTenant)
		for range 3 {
			step("unchanged", false, spec.OriginTenant)
		}
		f.add(shop, spec.OriginAnnounced)
		step("canceled", false, spec.OriginTenant)
		step("replaced", true, spec.OriginAnnounced)
		f.config.Hosts = nil
		f.publish()
		step("removed", false, spec.OriginAnnounced)
		step("ended", true, "")
	})
}

func TestOnlyAFailureIsRecordedAfterTheTerm(t *testing.T) {
	inTerm(t, "when the quorum returns", func(t *testing.T, f *fixture) {
		h := f.add(shop, spec.OriginTenant)
		f.end()
		f.l.noQuorum.Store(true)
		time.AfterFunc(time.Minute, func() { f.l.noQuorum.Store(false) })
		same(t, "a state", h.writeRecord(h.newRecord(HostWaiting, "")), false)
		h.fail(errors.New("refused"), time.Hour)
		same(t, "a failure", f.recordOf(shop).Error, "refused")
		same(t, "reports", len(f.l.states), 0)
	})
}

func TestCertificateIsStoredAgainOnlyAfterAReturn(t *testing.T) {
	inTerm(t, "steps", func(t *testing.T, f *fixture) {
		h, both := f.add(shop, spec.OriginListed), []string{f.authority, "other"}
		for i, writes := range []int{0, 0, 1, 1} { // the other authority and ours issue in turn
			f.authority = both[(i+1)%2]
			pass(time.Second)
			f.issue(shop, 0, day)
			wantError(t, h.markLatest(t.Context(), both), "")
			same(t, "writes", f.writes.Count("return to the certificate"), writes)
		}
	})
}
