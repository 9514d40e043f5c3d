package access_test

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"time"

	"grapevine/gateway"
	"grapevine/gateway/exchange"
	"grapevine/gateway/gatewaytest"
	"grapevine/internal/base/clock"
	"grapevine/kv"
)

// keyedRequests returns a function that serves the next request of many consumers, without a connection. Either the route or
// each consumer names the policy.
func keyedRequests(b testing.TB, consumers int, policy string, isPlan bool) (serve func()) {
	ofRoute, ofConsumer := `,"limits":{"rate":"p"}`, ""
	if isPlan {
		ofRoute, ofConsumer = ofConsumer, ofRoute
	}
	ops := []kv.Op{
		kv.Put("gateway/policies/p", []byte(`{"by":"caller","limit":1000000000,"window":"1h"`+policy+`}`)),
		kv.Put("gateway/routes/api", []byte(`{"path":"/api","respond":{"status":204},"credentials":{"apiKey":{}}`+ofRoute+`}`)),
	}
	var keys [][]byte
	for i := range consumers {
		keys = append(keys, fmt.Append(nil, "key-", i))
		ops = append(ops, kv.Put(kv.Key(fmt.Sprint("gateway/consumers/customer-", i)), []byte(`{"keys":["`+gatewaytest.KeyHash(string(keys[i]))+`"]`+ofConsumer+`}`)))
	}
	store := gatewaytest.Filled(b, 0)
	for some := range slices.Chunk(ops, 1000) {
		gatewaytest.Apply(b, store, some...)
	}
	now := clock.New(nil)
	now.Set(time.Date(2027, 2, 1, 0, 0, 0, 0, time.UTC))
	g := gateway.New(gateway.Options{Source: store, Keeper: store, Now: now.Now})
	gatewaytest.MustSucceed(b, g.Load())
	b.Cleanup(g.Close)
	x, next := new(exchange.Exchange), 0
	x.Use(new(exchange.Memory))
	target, host, peer := []byte("/api"), []byte("api.test"), netip.MustParseAddrPort("192.0.2.1:1000")
	serve = func() {
		x.Reset(context.Background())
		x.Started, x.Request.Method, x.Request.Target, x.Request.Authority, x.Request.Scheme, x.Request.Peer = time.Now(), "GET", target, host, "http", peer
		x.Request.Fields.Add("X-API-Key", keys[next%consumers])
		g.Serve(x)
		if x.Response.Status != 204 {
			b.Fatalf("got %d %s", x.Response.Status, x.Detail)
		}
		x.Finish(nil)
		next++
	}
	for range consumers {
		serve()
	}
	return serve
}

const withQuota = `,"quota":{"limit":1000000000}`

func TestPlanWithQuotaAllocatesNothing(t *testing.T) {
	if gatewaytest.RaceEnabled {
		t.Skip("sync.Pool drops items at random under the race detector")
	}
	const ofRespond = 1
	if n := gatewaytest.Allocations(keyedRequests(t, 10, withQuota+`,"headers":true`, true)) - ofRespond; n > 0 {
		t.Errorf("%v allocations per request", n)
	}
}

// BenchmarkPlan reports the time that a plan with a quota adds to a request with a key and a route's limit. The variants take
// turns, so that a busy machine slows down all of them.
func BenchmarkPlan(b *testing.B) {
	for _, consumers := range []int{100, 100_000} {
		b.Run(fmt.Sprint(consumers, "consumers"), func(b *testing.B) {
			variants := []func(){
				keyedRequests(b, consumers, "", false), keyedRequests(b, consumers, withQuota, true), keyedRequests(b, consumers, withQuota+`,"headers":true`, true),
			}
			const turn = 10_000
			times := make([][]float64, len(variants))
			for b.Loop() {
				for i, serve := range variants {
					began := time.Now()
					for range turn {
						serve()
					}
					times[i] = append(times[i], float64(time.Since(began))/turn)
				}
			}
			median := func(i int) float64 { return slices.Sorted(slices.Values(times[i]))[len(times[i])/2] }
			b.ReportMetric(median(0), "ns/limit")
			b.ReportMetric(median(1)-median(0), "ns-more/quota")
			b.ReportMetric(median(2)-median(0), "ns-more/headers")
		})
	}
}
