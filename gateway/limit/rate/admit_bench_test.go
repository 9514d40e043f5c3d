package rate_test

import (
	"context"
	"net/netip"
	"testing"
	"time"

	"grapevine/gateway/exchange"
	"grapevine/gateway/limit/rate"
	"grapevine/gateway/spec"
)

type noCounter struct{}

func (noCounter) Limited(string)      {}
func (noCounter) Forget(string)       {}
func (noCounter) Shed(string)         {}
func (noCounter) Unattributed(string) {}

// BenchmarkAdmit measures what all limits of gateway/config/edge and one policy add to a request, with 100,000 clients.
func BenchmarkAdmit(b *testing.B) {
	policies := rate.NewPolicies(noCounter{}, nil)
	further := policies.Step("many", &spec.Policy{Limit: 1e9, Window: spec.Duration(time.Second), Burst: 1e9})
	edge := rate.NewEdge(&spec.Edge{
		PermitLimit: 1e9, Window: spec.Duration(time.Second), GlobalConcurrencyLimit: 1000, MaxMemoryPercent: 99, MaxLongLived: 100, MaxLongLivedPerClient: 100,
	}, further, new(rate.Connections), nil, noCounter{})
	var x exchange.Exchange
	b.ReportAllocs()
	for i := uint32(0); b.Loop(); i++ {
		x.Reset(context.Background())
		x.Started = time.Now()
		x.Request.Target = []byte("/api/orders/1")
		client := i % 100_000
		x.Request.Client = netip.AddrFrom4([4]byte{10, byte(client >> 16), byte(client >> 8), byte(client)})
		if !edge.Admit(&x) {
			b.Fatal("a request was refused")
		}
		x.Finish(nil)
	}
}
