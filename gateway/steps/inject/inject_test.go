package inject_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/gateway/exchange"
	"grapevine/gateway/limit"
	"grapevine/gateway/spec"
	"grapevine/gateway/stdhttp"
	"grapevine/gateway/steps/inject"
)

// site serves 200 behind a fault that lasts an hour.
type site struct {
	handler http.Handler
	delayed limit.Gate
}

func newSite(fault spec.Injection) *site {
	s := new(site)
	fault.Until.Time = time.Now().Add(time.Hour)
	step := inject.New(&fault, &s.delayed, func(string) {}, time.Now)
	s.handler = stdhttp.Adapter{Handler: exchange.HandlerFunc(func(x *exchange.Exchange) {
		if x.Started = time.Now(); step.Request(x) {
			x.Respond(200, "text/plain", nil)
		}
	})}
	return s
}

func (s *site) get(ctx context.Context) (status int, took time.Duration) {
	w, start := httptest.NewRecorder(), time.Now()
	defer func() {
		if recover() != nil { // the server aborts a request without a response
			status, took = 0, time.Since(start)
		}
	}()
	s.handler.ServeHTTP(w, httptest.NewRequestWithContext(ctx, "GET", "/", nil))
	return w.Code, time.Since(start)
}

func TestShareAndExpiry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(spec.Injection{Status: 503, Delay: spec.Duration(time.Millisecond), Percent: 25})
		failed := func() (n int) {
			for range 2000 {
				status, took := s.get(t.Context())
				if status == 503 {
					n++
				}
				if (status == 503) != (took == time.Millisecond) {
					t.Fatalf("got %d after %s", status, took)
				}
			}
			return n
		}
		if n := failed(); n < 350 || n > 650 { // more than seven standard deviations
			t.Errorf("%d of 2000 requests failed, want about 500", n)
		}
		time.Sleep(time.Hour)
		if n := failed(); n > 0 {
			t.Errorf("%d requests failed after the end", n)
		}
	})
}

func TestDelaysAreBoundedAndEndWithTheClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(spec.Injection{Delay: spec.Duration(time.Minute), Percent: 100})
		ctx, leave := context.WithCancel(t.Context())
		var waiting sync.WaitGroup
		for range inject.MaxDelayed {
			waiting.Go(func() { s.get(ctx) })
		}
		synctest.Wait()
		if status, took := s.get(t.Context()); status != 200 || took != 0 {
			t.Errorf("beyond the limit: got %d after %s", status, took)
		}
		leave()
		if synctest.Wait(); s.delayed.Now() != 0 {
			t.Errorf("%d requests still wait", s.delayed.Now())
		}
		waiting.Wait()
		if status, took := s.get(t.Context()); status != 200 || took != time.Minute {
			t.Errorf("got %d after %s", status, took)
		}
	})
}
