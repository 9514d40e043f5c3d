package gateway_test

import (
	"context"
	"fmt"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/gateway"
	"grapevine/gateway/exchange"
	"grapevine/gateway/gatewaytest"
	"grapevine/gateway/spec"
	"grapevine/kv"
)

// withFakeTime runs a gateway without a network, in fake time.
func withFakeTime(t *testing.T, test func(t *testing.T, f *gatewaytest.Fixture)) {
	synctest.Test(t, func(t *testing.T) {
		store, err := kv.Open(kv.Options{})
		if err != nil {
			t.Fatal(err)
		}
		defer store.Close()
		f := gatewaytest.NewFixture(t, store, gateway.Options{})
		if err := f.Gateway.Load(); err != nil {
			t.Fatal(err)
		}
		test(t, f)
		f.Gateway.Close()
	})
}

// putNow writes a key and builds the table at once.
func putNow(f *gatewaytest.Fixture, key, value string) {
	f.T.Helper()
	commit, _, err := f.Store.View().Resolve(kv.Txn{Then: []kv.Op{kv.Put(kv.Key(key), []byte(value))}})
	if err == nil {
		err = f.Store.Merge(commit)
	}
	if err != nil {
		f.T.Fatal(err)
	}
	f.Gateway.Refresh()
}

// statusOf sends a request for a route without a backend, and returns the response's status and Retry-After.
func statusOf(f *gatewaytest.Fixture, target string) string {
	x := new(exchange.Exchange)
	x.Reset(f.T.Context())
	x.Request.Method, x.Request.Target, x.Request.Authority = "GET", []byte(target), []byte("h")
	f.Gateway.Serve(x)
	defer x.Finish(nil)
	return fmt.Sprint(x.Response.Status, " ", string(x.Response.Fields.Get("Retry-After")))
}

// Each node ends a maintenance by its own clock, even if the cluster accepts no writes. Retry-After never
// exceeds the remaining time.
func TestMaintenanceEndsByItself(t *testing.T) {
	withFakeTime(t, func(t *testing.T, f *gatewaytest.Fixture) {
		putNow(f, "gateway/routes/hello", `{"path":"/hello","respond":{"status":200}}`)
		end := time.Now().Add(time.Hour)
		putNow(f, "gateway/maintenance", `{"enabled":true,"until":`+string(spec.Encode(spec.Time{Time: end}))+`}`)
		for _, step := range []struct {
			left time.Duration
			want string
		}{
			{time.Hour, "503 30"},
			{time.Minute, "503 30"},
			{29500 * time.Millisecond, "503 30"},
			{5 * time.Second, "503 5"},
			{time.Millisecond, "503 1"},
			{0, "200 "},
			{-time.Hour, "200 "},
		} {
			<-time.After(time.Until(end.Add(-step.left)))
			if got := statusOf(f, "/hello"); got != step.want {
				t.Errorf("%s before the end: %s; want %s", step.left, got, step.want)
			}
		}
		if row := f.Gateway.Table().Maintenance()[0]; row.State != "ended" {
			t.Errorf("got %+v", row)
		}
		// A later maintenance starts with new counters.
		putNow(f, "gateway/maintenance", `{"enabled":true}`)
		if row := f.Gateway.Table().Maintenance()[0]; row.State != "on" || row.GraceOver || row.TurnedAway != 0 {
			t.Errorf("got %+v", row)
		}
	})
}

// The grace period starts with the maintenance, and a change of its value doesn't restart it. Overdue requests
// are ended every second.
func TestGraceOfAMaintenance(t *testing.T) {
	withFakeTime(t, func(t *testing.T, f *gatewaytest.Fixture) {
		began, moments := time.Now(), []time.Duration{}
		stop := endOverdue(t, f.Gateway, func() { moments = append(moments, time.Since(began)) })
		putNow(f, "gateway/maintenance/booking", `{"enabled":true,"grace":"10s"}`)
		synctest.Wait()
		<-time.After(8 * time.Second)
		putNow(f, "gateway/maintenance/booking", `{"enabled":true,"grace":"10s","reason":"more","until":`+string(spec.Encode(spec.Time{Time: began.Add(13 * time.Second)}))+`}`)
		<-time.After(time.Minute)
		stop()
		if got, want := fmt.Sprint(moments), "[10s 11s 12s]"; got != want {
			t.Errorf("recalled at %s; want %s", got, want)
		}
	})
}

// A client's address is recognized whether the listener reports it as IPv4 or as IPv4-mapped IPv6.
func TestMaintenanceReadsAddresses(t *testing.T) {
	withFakeTime(t, func(t *testing.T, f *gatewaytest.Fixture) {
		putNow(f, "gateway/routes/hello", `{"path":"/hello","respond":{"status":200}}`)
		putNow(f, "gateway/maintenance", `{"enabled":true,"allow":["10.0.0.0/8","fe80::/16"]}`)
		for client, want := range map[string]int{
			"10.1.2.3": 200, "::ffff:10.1.2.3": 200, "11.1.2.3": 503, "::ffff:11.1.2.3": 503, "fe80::1%eth0": 200, "fe81::1": 503, "": 503,
		} {
			x := new(exchange.Exchange)
			x.Reset(t.Context())
			x.Request.Method, x.Request.Target, x.Request.Authority = "GET", []byte("/hello"), []byte("h")
			x.Request.Client, _ = netip.ParseAddr(client)
			f.Gateway.Serve(x)
			if x.Response.Status != want {
				t.Errorf("%q: %d; want %d", client, x.Response.Status, want)
			}
			x.Finish(nil)
		}
	})
}

// aborter is an Aborter without exchanges. It only calls a function.
type aborter func()

func (r aborter) Abort(func(any, netip.Addr) bool) int { r(); return 0 }

func endOverdue(t *testing.T, g *gateway.Gateway, aborted func()) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- g.EndOverdue(ctx, aborter(aborted)) }()
	return func() {
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	}
}
