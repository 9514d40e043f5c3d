package acme

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/mholt/acmez/v3/acme"

	"grapevine/gateway/spec"
	"grapevine/kv"
)

func TestSharesOfTheOrders(t *testing.T) {
	for _, test := range []struct {
		origin   spec.HostOrigin
		repeated bool
		want     []float64
	}{
		{spec.OriginTenant, false, []float64{240, 240}},
		{spec.OriginTenant, true, []float64{120, 240}},
		{spec.OriginListed, false, []float64{299}},
		{spec.OriginListed, true, []float64{270}},
	} {
		var got []float64
		for _, b := range new(Config).orderBudgets(test.origin, test.repeated, time.Time{}) {
			got = append(got, b.size-b.reserved)
		}
		same(t, fmt.Sprint(test), got, test.want)
	}
}

func TestReservations(t *testing.T) {
	inTerm(t, "while the budgets take turns", func(t *testing.T, f *fixture) {
		f.config.OrdersPerHour = 1
		h, domain := f.add(shop, spec.OriginTenant), f.config.domainBudget(shop, in(0))
		step := func(wait time.Duration, state, reason string, writes int) {
			t.Helper()
			same(t, "wait", h.reserve(), wait)
			want := record{Problem: Problem{shop, reason, in(0)}, State: state, Queued: wait > 0, Paid: wait == 0}
			same(t, "record", f.recordOf(shop), want)
			same(t, "writes", f.writes.Count("acme:"), writes)
		}
		const hourly, weekly = "it waits for the limit of orders in an hour", "the weekly budget for example.com is used up"
		f.spend(h.orderBudgets()[0], 3)
		step(10*time.Minute, HostOrdered, hourly, 1)
		step(10*time.Minute, HostOrdered, hourly, 1)
		f.spend(domain, 40)
		step(10*time.Minute, "", weekly, 2)
		step(10*time.Minute, "", weekly, 2)
		f.spend(domain, -40)
		step(10*time.Minute, "", weekly, 2)
		f.spend(h.orderBudgets()[0], -1)
		step(0, HostOrdered, "", 3)
		step(0, HostOrdered, "", 3)

		other := f.add("other.test", spec.OriginTenant)
		other.paid = true
		same(t, "beside the reserved order", other.reserve(), 10*time.Minute)
		same(t, "it stays paid for", f.recordOf("other.test").Paid, true)
		wantError(t, other.chargeOrder(t.Context()), errNoBudget.Error())
		h.release()
		same(t, "after the release", other.reserve(), 0)
		same(t, "its record", f.recordOf("other.test").Queued, false)
		same(t, "weekly budget", domain.used(f.view()), 1)
		h.keep(canceled(), nil)
		same(t, "after the host is gone", domain.used(f.view()), 0)
	})
	inTerm(t, "a failure lasts", func(t *testing.T, f *fixture) {
		h := f.add(shop, spec.OriginTenant)
		h.afterFailure(t.Context(), errors.New("refused"))
		h.reserve()
		same(t, "record", f.recordOf(shop), record{Problem: Problem{shop, "refused", in(0)}, Retry: time.Minute, Paid: true})
		f.end()
		h.keep(canceled(), nil)
		same(t, "the next leader need not pay", f.recordOf(shop).Paid, true)
		f.l.commit(kv.Delete(problemKey(shop)))
		h.save(nil)
		same(t, "refund without a record", f.names(budgetsPrefix), "")
	})
	inTerm(t, "none", func(t *testing.T, f *fixture) {
		h := f.add(shop, spec.OriginTenant)
		f.l.noQuorum.Store(true)
		same(t, "without a quorum", []any{h.reserve(), h.paid, len(h.reserved)}, []any{poll, false, 0})
		f.l.noQuorum.Store(false)
		f.end()
		same(t, "after the term", []any{h.reserve(), h.paid}, []any{poll, false})
		h.pair.Certificate, h.queued = f.issue(shop, 0, day), true
		same(t, "a renewal", []any{h.reserve(), h.queued}, []any{time.Duration(0), false})
		wantError(t, h.chargeOrder(t.Context()), "")
		same(t, "charges", f.writes.Count("order for"), 0)
		f.l.commit(kv.Put(h.failureBudget().key, []byte(`{"used":5,"at":"2000-01-01T00:00:00Z","used":""}`)))
		same(t, "a damaged budget", h.untilValidation(), 0)
	})
}

func TestQueueAdmitsByPriority(t *testing.T) {
	inTerm(t, "steps", func(t *testing.T, f *fixture) {
		renewal := f.add("a", spec.OriginTenant)
		own, tenant := f.add("b", spec.OriginListed), f.add("c", spec.OriginTenant)
		renewal.pair.Certificate = f.issue("a", 0, day)
		first, _ := f.orders.enter(t.Context(), ofRetries)
		gone, ok := f.orders.enter(canceled(), ofRequests)
		same(t, "a waiter that has ended", ok, false)
		gone()
		admitted := make(chan int, 4)
		for i, p := range []priority{tenant.priority(true), tenant.priority(false), own.priority(true), renewal.priority(true)} {
			go func() {
				leave, _ := f.orders.enter(t.Context(), p)
				admitted <- i
				leave()
			}()
			pass(0)
		}
		same(t, "while the place is taken", len(admitted), 0)
		first()
		first()
		same(t, "order", []int{<-admitted, <-admitted, <-admitted, <-admitted}, []int{3, 2, 1, 0})
		pass(0)
		same(t, "places", f.orders.free, 1)
	})
}

type transportFunc func(*http.Request) (*http.Response, error)

func (f transportFunc) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

func send(ctx context.Context, m *meter) (*http.Response, error) {
	return m.RoundTrip(httptest.NewRequestWithContext(ctx, http.MethodPost, "https://ca.test/new", nil))
}

func TestRetryAfterWithinAnOrder(t *testing.T) {
	for _, test := range []struct {
		status        int
		retryAfter    string
		timeout, wait time.Duration
		want          string
	}{
		{400, "10", time.Hour, 10 * time.Second, ""},
		{400, "11", time.Hour, 0, "responded with status 400"},
		{503, "10", time.Second, time.Second, "responded with status 503"},
		{200, "10", time.Hour, 0, ""},
	} {
		inTerm(t, fmt.Sprint(test), func(t *testing.T, f *fixture) {
			f.http = transportFunc(func(*http.Request) (*http.Response, error) {
				w := httptest.NewRecorder()
				w.Header().Set("Retry-After", test.retryAfter)
				w.WriteHeader(test.status)
				w.Write(make([]byte, maxResponse+1))
				return w.Result(), nil
			})
			_, m := f.add(shop, spec.OriginListed).client()
			ctx, cancel := context.WithTimeout(t.Context(), test.timeout)
			defer cancel()
			response, _ := send(ctx, m)
			_, err := io.Copy(io.Discard, response.Body)
			wantError(t, err, "too large")
			same(t, "wait", timed(func() { _, err = send(ctx, m) }), test.wait)
			wantError(t, err, test.want)
		})
	}
}

func TestErrorsOfRequests(t *testing.T) {
	inTerm(t, "the last order names the failure before it", func(t *testing.T, f *fixture) {
		f.config.OrdersPerHour = 1
		_, m := f.add(shop, spec.OriginTenant).client()
		m.newOrder = "https://ca.test/new"
		f.http = transportFunc(func(*http.Request) (*http.Response, error) { return &http.Response{StatusCode: 400}, nil })
		send(t.Context(), m) // it creates no order, and so pays for the next request
		f.http = transportFunc(func(*http.Request) (*http.Response, error) { return nil, errors.New("reset") })
		for _, want := range []string{"reset", "reset", "reset", "reset, and " + errNoBudget.Error()} {
			_, err := send(t.Context(), m)
			same(t, "error", fmt.Sprint(err), want)
		}
	})
	inTerm(t, "a limit of the account without Retry-After", func(t *testing.T, _ *fixture) {
		limit := acme.Problem{Status: 429, Detail: "Too many new orders"}
		want := &pause{At: in(0), Until: time.Now().Add(time.Minute), Reason: limit.Error(), scope: allHosts}
		same[error](t, "pause", new(meter).explain(limit, false, time.Now()), want)
		limit.Status = 403
		same[error](t, "another status", new(meter).explain(limit, false, time.Now()), limit)
		same[error](t, "a pause that has ended", (&meter{until: in(0)}).explain(limit, true, time.Now()), limit)
		wantError(t, (&meter{until: in(day)}).explain(nil, true, time.Now()), "")
	})
}
