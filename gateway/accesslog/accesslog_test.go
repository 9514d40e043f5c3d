package accesslog

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/gateway/exchange"
	"grapevine/gateway/spec"
	"grapevine/gateway/trace"
)

func answered() *exchange.Exchange {
	x := &exchange.Exchange{
		Started: time.Now(), CorrelationID: "3502f87e7f11623b721f48f97da1d7ef", Route: "shop", Cluster: "shop",
		TraceID:     trace.ID{0x0a, 0xf7, 0x65, 0x19, 0x16, 0xcd, 0x43, 0xdd, 0x84, 0x48, 0xeb, 0x21, 0x1c, 0x80, 0x31, 0x9c},
		Destination: "http://10.0.0.1:8080", Attempts: 1, BytesOut: 1234, Upstream: 1500 * time.Microsecond,
		OriginalTarget: []byte("/api/v1/items/42?token=secret&b=2"),
	}
	x.Request = exchange.Request{
		Method: "GET", Authority: []byte("shop.example.com"), Protocol: "1.1", Scheme: "https", Client: netip.MustParseAddr("10.1.2.3"),
		Fields: exchange.Fields{
			{Name: []byte("User-Agent"), Value: []byte(`a "b"`)},
			{Name: []byte("Authorization"), Value: []byte("Bearer secret")},
			{Name: []byte("Referer"), Value: []byte("https://x.example.com/p?q=secret")},
		},
	}
	x.Response.Status = 200
	return x
}

func line(t *testing.T, section string, x *exchange.Exchange, err error) map[string]any {
	t.Helper()
	d, decodeErr := spec.Decode("gateway/config/logging", []byte(section), spec.FormJSON)
	if decodeErr != nil {
		t.Fatal(decodeErr)
	}
	var out bytes.Buffer
	l := New(&out)
	if p := NewPolicy(d.Value.(*spec.Logging).Access); p != nil {
		l.Log(p, x, err)
	}
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if err := l.Run(ended); err != nil {
		t.Fatal(err)
	}
	if out.Len() == 0 {
		return nil
	}
	var doc map[string]any
	if err := json.Unmarshal(out.Bytes(), &doc); err != nil {
		t.Fatalf("%v: %s", err, out.String())
	}
	if strings.Contains(out.String(), "secret") {
		t.Errorf("the line contains a secret: %s", out.String())
	}
	return doc
}

func TestLine(t *testing.T) {
	doc := line(t, `{"access":{}}`, answered(), nil)
	for name, want := range map[string]any{
		"level": "INFO", "msg": "request", "method": "GET", "host": "shop.example.com", "path": "/api/v1/items/42", "protocol": "1.1", "scheme": "https",
		"client": "10.1.2.3", "status": 200.0, "reason": "", "route": "shop", "cluster": "shop", "destination": "http://10.0.0.1:8080",
		"attempts": 1.0, "bytesIn": 0.0, "bytesOut": 1234.0, "upstreamMs": 1.5, "correlationId": "3502f87e7f11623b721f48f97da1d7ef",
		"traceId": "0af7651916cd43dd8448eb211c80319c",
	} {
		if doc[name] != want {
			t.Errorf("%s is %v; want %v", name, doc[name], want)
		}
	}
	for _, name := range []string{"userAgent", "parameters", "referer", "peer"} {
		if _, there := doc[name]; there {
			t.Errorf("%s is logged although it is not configured", name)
		}
	}
	if _, err := time.Parse(time.RFC3339, doc["time"].(string)); err != nil {
		t.Error(err)
	}
	doc = line(t, `{"access":{"fields":["userAgent","parameters","referer","peer"]}}`, answered(), nil)
	if doc["userAgent"] != `a "b"` || doc["parameters"] != "token,b" || doc["referer"] != "https://x.example.com/p" || doc["peer"] != "" || doc["method"] != nil {
		t.Errorf("with configured fields, the line is %v", doc)
	}
}

// Connections use one Exchange for several requests, and a step may ask for the time before the end.
func TestLineHasTheTimeOfTheEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var x exchange.Exchange
		for _, took := range []time.Duration{20 * time.Millisecond, 6 * time.Millisecond, time.Hour} {
			x.Reset(t.Context())
			x.Started = time.Now()
			time.Sleep(took / 2)
			if got := x.Elapsed(); got != took/2 {
				t.Errorf("%v have elapsed, want %v", got, took/2)
			}
			time.Sleep(took / 2)
			x.Finish(nil)
			doc := line(t, `{"access":{}}`, &x, nil)
			now := time.Now().Format("2006-01-02T15:04:05.000Z07:00")
			if doc["time"] != now || doc["durationMs"] != float64(took.Milliseconds()) {
				t.Errorf("at %s, after %v, the line has %v and %v ms", now, took, doc["time"], doc["durationMs"])
			}
		}
	})
}

func TestHostileText(t *testing.T) {
	x := answered()
	x.OriginalTarget = []byte("/a\"\\\n\x00\xff\u2028")
	if doc := line(t, `{"access":{}}`, x, nil); doc["path"] != "/a\"\\\n\x00\ufffd\u2028" {
		t.Errorf("path %q", doc["path"])
	}
}

// Successful requests are sampled. Failed requests are always logged, with a reason.
func TestSampling(t *testing.T) {
	const none = `{"access":{"sample":0}}`
	if doc := line(t, none, answered(), nil); doc != nil {
		t.Errorf("logged with sample 0: %v", doc)
	}
	if doc := line(t, `{"access":{"enabled":false}}`, answered(), errors.New("x")); doc != nil {
		t.Errorf("logged although disabled: %v", doc)
	}
	gone, cancel := context.WithCancel(context.Background())
	cancel()
	for name, tt := range map[string]struct {
		change func(*exchange.Exchange)
		err    error
		status float64
		reason string
	}{
		"not found":                   {func(x *exchange.Exchange) { x.Response.Status = 404 }, nil, 404, ""},
		"gateway's own response":      {func(x *exchange.Exchange) { x.Response.Status, x.Reason = 504, "timeout" }, nil, 504, "timeout"},
		"client left":                 {func(x *exchange.Exchange) { x.Response.Status, x.Reason = 0, "client_gone" }, nil, 499, "client_gone"},
		"cut off":                     {func(*exchange.Exchange) {}, io.ErrUnexpectedEOF, 200, "response_broken"},
		"client left during response": {func(x *exchange.Exchange) { x.Reset(gone); x.Response.Status = 200 }, io.ErrClosedPipe, 200, "client_gone"},
	} {
		x := answered()
		tt.change(x)
		doc := line(t, none, x, tt.err)
		if doc == nil || doc["status"] != tt.status || doc["reason"] != tt.reason {
			t.Errorf("%s: %v; want %v %q", name, doc, tt.status, tt.reason)
		}
	}
	p := NewPolicy(&spec.AccessLog{Sample: new(25.0)})
	taken := 0
	for range 10_000 {
		if p.wants(answered(), nil) {
			taken++
		}
	}
	if taken < 2200 || taken > 2800 {
		t.Errorf("%d of 10,000 requests logged with sample 25", taken)
	}
}

func TestFlush(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out bytes.Buffer
		l, p := New(&out), NewPolicy(&spec.AccessLog{})
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error)
		go func() { done <- l.Run(ctx) }()
		l.Log(p, answered(), nil)
		<-time.After(flushEvery + time.Millisecond) // in fake time
		synctest.Wait()
		if strings.Count(out.String(), "\n") != 1 {
			t.Errorf("after %s: %q", flushEvery, out.String())
		}
		l.Log(p, answered(), nil)
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
		if strings.Count(out.String(), "\n") != 2 {
			t.Errorf("at the end: %q", out.String())
		}
	})
}

func BenchmarkLog(b *testing.B) {
	l, p, x := New(io.Discard), NewPolicy(&spec.AccessLog{}), answered()
	ctx, cancel := context.WithCancel(b.Context())
	done := make(chan error)
	go func() { done <- l.Run(ctx) }()
	b.ReportAllocs()
	for b.Loop() {
		l.Log(p, x, nil)
	}
	cancel()
	<-done
}

// JSON allows these characters in strings, but terminals act on them.
func TestControlCharactersAreEscaped(t *testing.T) {
	if got, want := string(appendText(nil, "a\x7f\u009b\u202e")), `"a\u007f\u009b\u202e"`; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
