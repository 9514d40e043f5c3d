package backends_test

import (
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"grapevine/gateway"
	"grapevine/gateway/gatewaytest"
	"grapevine/gateway/overload/pressure"
	"grapevine/internal/testing/testutil"
)

// startWithMemory returns a gateway whose limit is so high that the memory of the tests doesn't matter. use makes it believe that
// sockets take a part of it.
func startWithMemory(t *testing.T) (f *gatewaytest.Fixture, use func(percentage int64, level pressure.Level)) {
	testutil.Slow(t)
	t.Parallel()
	const percent = 10 << 30
	var sockets atomic.Int64
	f = gatewaytest.StartWith(t, gatewaytest.NewStore(t), gateway.Options{MemoryLimit: 100 * percent, SocketMemory: sockets.Load})
	return f, func(percentage int64, level pressure.Level) {
		sockets.Store(percentage * percent)
		testutil.Eventually(t, "the level changes", func() bool { return f.Gateway.MemoryGuard().Level() == level })
	}
}

func TestStalledBackendAnswersAtTheMemoryLimit(t *testing.T) {
	f, use := startWithMemory(t)
	stuck := gatewaytest.NewHeldBackend(t)
	f.Put("gateway/clusters/shop", gatewaytest.ClusterWithBreaker("", gatewaytest.Serve(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/cached/stored" {
			w.Header().Set("Cache-Control", "max-age=3600")
			return
		}
		stuck.Hold(w, r)
		w.Write(make([]byte, 300<<10))
	})))
	f.Routes(map[string]string{
		"large":  `{"path":"/large","cluster":"shop","timeout":"10m"}`,
		"cached": `{"path":"/cached/{name}","cluster":"shop","cache":{}}`,
	})
	f.WantStatus("/cached/stored", 200)
	var waiting []<-chan int
	for range 8 {
		waiting = append(waiting, f.Occupy(stuck, "/large"))
	}
	use(90, pressure.Exhausted)
	f.WantStatus("/cached/stored", 200)
	f.Get("/cached/other").WantProblem(t, 503, "overloaded")
	for range waiting[1:] { // the last one keeps the cluster refused
		stuck.Release <- struct{}{}
	}
	f.AwaitMetric(t, `grapevine_requests_total{class="5xx",route="large"}`, 7)
	use(60, pressure.Short)
	close(stuck.Release)
	for _, status := range waiting {
		<-status
	}
	f.WantStatus("/large", 200) // so the breaker is still closed
}

// The responses of the largest consumer share one small buffer with their heads.
func TestResponsesStayWholeUnderPressure(t *testing.T) {
	f, use := startWithMemory(t)
	stuck := gatewaytest.NewHeldBackend(t)
	body := strings.Repeat("0123456", 30_000)
	backend := gatewaytest.Serve(t, func(w http.ResponseWriter, r *http.Request) {
		padding, err := strconv.Atoi(r.FormValue("padding"))
		if err != nil {
			stuck.Hold(w, r)
			return
		}
		w.Header().Set("Padding", strings.Repeat("a", padding))
		if r.FormValue("framing") == "length" {
			w.Header().Set("Content-Length", strconv.Itoa(len(body)))
		}
		io.WriteString(w, body)
	})
	f.Routes(map[string]string{"shop": `{"path":"/shop","timeout":"10m","backends":["` + backend + `"]}`})
	waiting := f.Occupy(stuck, "/shop")
	use(60, pressure.Short)
	for padding := 0; padding < 50_000; padding += 500 {
		for _, framing := range []string{"length", "chunks"} {
			got := f.Get(fmt.Sprintf("/shop?padding=%d&framing=%s", padding, framing))
			if got.Body != body || len(got.Header.Get("Padding")) != padding {
				t.Errorf("%s after %d bytes of padding: got %d with %d bytes", framing, padding, got.StatusCode, len(got.Body))
			}
		}
	}
	close(stuck.Release)
	<-waiting
}

func TestMemoryPressure(t *testing.T) {
	f, use := startWithMemory(t)
	stuck := gatewaytest.NewHeldBackend(t)
	backend := gatewaytest.Serve(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/stuck" {
			stuck.Hold(w, r)
			return
		}
		io.Copy(io.Discard, r.Body)
		io.WriteString(w, strings.Repeat("text ", 400))
	})
	f.Put("gateway/clusters/stuck", gatewaytest.ClusterWithBreaker("", backend))
	f.Put("gateway/clusters/good", `{"destinations":{"a":"`+backend+`"}}`)
	f.Routes(map[string]string{
		"stuck": `{"path":"/stuck","cluster":"stuck","timeout":"10m"}`,
		"text":  `{"path":"/stuck/text","cluster":"stuck","compression":{}}`,
		"split": `{"path":"/split","split":[{"cluster":"stuck","weight":1},{"cluster":"good","weight":0}]}`,
		"good":  `{"path":"/good","cluster":"good","compression":{},"bufferRequestBody":"1MiB"}`,
	})
	wantServed := func(coding string) {
		t.Helper()
		const size = 100 << 10
		got := f.Raw(fmt.Sprintf("POST /good HTTP/1.1\nHost: a\nAccept-Encoding: gzip\nTransfer-Encoding: chunked\n\n%x\n%s\n0\n\n", size, strings.Repeat("a", size)))
		if got.StatusCode != 200 || got.Header.Get("Content-Encoding") != coding {
			t.Errorf("got %d with the coding %q, want %q", got.StatusCode, got.Header.Get("Content-Encoding"), coding)
		}
	}
	wantServed("gzip")
	f.WantMetric("grapevine_memory_pressure_level{}", 0)

	var waiting []<-chan int
	for range 64 {
		waiting = append(waiting, f.Occupy(stuck, "/stuck"))
	}
	use(66, pressure.Short)
	wantServed("gzip")
	if got := f.Get("/stuck/text", "Accept-Encoding: gzip"); got.StatusCode != 200 || got.Header.Get("Content-Encoding") != "" {
		t.Errorf("the largest holder: got %d with %v, want no compression", got.StatusCode, got.Header)
	}

	use(77, pressure.Full)
	wantServed("gzip")
	f.WantMetric("grapevine_memory_pressure_level{}", 2)
	f.WantStatus("/ready", 200)
	for _, path := range []string{"/stuck", "/split", "/split"} {
		f.Get(path).WantProblem(t, 503, "overloaded")
		if got := f.Explain(path); path == "/stuck" && !strings.Contains(got.Setting, "protectMemory") {
			t.Errorf("the explanation is %+v", got)
		}
	}
	f.WantMetric(`grapevine_edge_shed_total{reason="memory"}`, 3)
	f.WantMetric(`grapevine_memory_full_bytes{cluster="stuck",route=""}`, 2<<20)

	f.Put("gateway/config/edge", `{"protectMemory":false}`)
	wantServed("gzip")
	waiting = append(waiting, f.Occupy(stuck, "/stuck")) // so the breaker is still closed
	close(stuck.Release)
	for _, status := range waiting {
		if got := <-status; got != 200 {
			t.Errorf("an admitted request got %d", got)
		}
	}
}
