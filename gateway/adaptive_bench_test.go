package gateway_test

import (
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"testing"
	"time"

	"grapevine/gateway"
	"grapevine/gateway/gatewaytest"
	"grapevine/kv"
)

// BenchmarkAdaptiveConcurrency sends requests at random times, at three times the rate that a backend can serve. The
// backend has a queue and a few workers, which sleep. The goal is a goodput above 90 % of its capacity, and a p99 of the
// successful requests below three times the latency without load. "onset" is the p99 of the first seconds of overload,
// which the other figures leave out.
//
//	go test -run '^$' -bench AdaptiveConcurrency ./gateway
func BenchmarkAdaptiveConcurrency(b *testing.B) {
	const (
		workers, work   = 16, 40 * time.Millisecond
		capacity        = float64(workers * time.Second / work)
		onset, measured = 3 * time.Second, 17 * time.Second
	)
	busy := make(chan struct{}, workers)
	backend := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		busy <- struct{}{}
		time.Sleep(work)
		<-busy
	}))
	defer backend.Close()
	store, err := kv.Open(kv.Options{})
	gatewaytest.MustSucceed(b, err)
	defer store.Close()
	gatewaytest.Apply(b, store,
		kv.Put("gateway/clusters/c", []byte(`{"destinations":{"a":"`+backend.URL+`"},"adaptiveConcurrency":{}}`)),
		kv.Put("gateway/routes/r", []byte(gatewaytest.OnCluster("/r", "c"))))
	g := gateway.New(gateway.Options{Source: store, Keeper: store})
	gatewaytest.MustSucceed(b, g.Load())
	defer g.Close()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	gatewaytest.MustSucceed(b, err)
	server := g.Server()
	var running sync.WaitGroup
	defer running.Wait()
	defer server.Close()
	running.Go(func() { _ = server.Serve(listener) })
	client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 1000}}
	defer client.CloseIdleConnections()

	// offer returns the sorted latencies of the successful requests of each period, by the time when they were sent.
	offer := func(rate float64, periods ...time.Duration) [][]time.Duration {
		var requests sync.WaitGroup
		var mu sync.Mutex
		latencies, next := make([][]time.Duration, len(periods)), time.Now()
		for i, period := range periods {
			for end := next.Add(period); next.Before(end); next = next.Add(time.Duration(rand.ExpFloat64() / rate * float64(time.Second))) {
				time.Sleep(time.Until(next))
				requests.Go(func() {
					start := time.Now()
					response, err := client.Get("http://" + listener.Addr().String() + "/r")
					if err != nil {
						b.Error(err)
						return
					}
					io.Copy(io.Discard, response.Body)
					response.Body.Close()
					mu.Lock()
					defer mu.Unlock()
					if response.StatusCode == http.StatusOK {
						latencies[i] = append(latencies[i], time.Since(start))
					}
				})
			}
		}
		requests.Wait()
		for _, list := range latencies {
			slices.Sort(list)
		}
		return latencies
	}
	percentile := func(sorted []time.Duration, p int) float64 { return sorted[len(sorted)*p/100].Seconds() }
	for b.Loop() {
		unloaded := percentile(offer(capacity/4, 3*time.Second)[0], 50)
		overload := offer(3*capacity, onset, measured)
		b.ReportMetric(0, "ns/op")
		b.ReportMetric(1000*unloaded, "unloaded-ms")
		b.ReportMetric(100*float64(len(overload[1]))/measured.Seconds()/capacity, "goodput-%")
		b.ReportMetric(percentile(overload[1], 99)/unloaded, "p99/unloaded")
		b.ReportMetric(percentile(overload[0], 99)/unloaded, "onset-p99/unloaded")
	}
}
