package rate_test

import (
	"context"
	"testing"

	"grapevine/gateway/exchange"
	"grapevine/gateway/limit/rate"
	"grapevine/gateway/spec"
)

// Release 8c76434a admits any number of connections on the exempt paths of a profile.
func TestProfilesLimitNoConnectionsOnExemptPaths(t *testing.T) {
	const tries = 10_001
	for _, tt := range []struct {
		path          string
		written, want int
	}{{"/hubs/chat", 0, tries}, {"/hubs/chat", 5, 5}, {"/chat", 0, 10_000}} {
		edge := rate.NewEdge(&spec.Edge{Profile: "ui", GlobalConcurrencyLimit: tries, MaxLongLived: tt.written}, exchange.Step{}, new(rate.Connections), nil, noCounter{})
		admitted := 0
		for range tries {
			var x exchange.Exchange
			x.Reset(context.Background())
			x.Request.Target = []byte(tt.path)
			x.Request.Fields.Add("Accept", []byte("text/event-stream"))
			if edge.Admit(&x) {
				admitted++
			}
		}
		if admitted != tt.want {
			t.Errorf("%s with maxLongLived %d: %d connections are admitted, want %d", tt.path, tt.written, admitted, tt.want)
		}
	}
}

func TestWaitingRequestsHaveABoundOfTheirOwn(t *testing.T) {
	edge := rate.NewEdge(&spec.Edge{GlobalConcurrencyLimit: 1}, exchange.Step{}, new(rate.Connections), nil, noCounter{})
	admit := func() (*exchange.Exchange, bool) {
		x := new(exchange.Exchange)
		x.Reset(context.Background())
		x.Request.Target = []byte("/")
		return x, edge.Admit(x)
	}
	var last *exchange.Exchange
	for i := range 10_000 {
		x, admitted := admit()
		if !admitted || !x.BeginWait() {
			t.Fatalf("request %d can't wait", i)
		}
		last = x
	}
	x, admitted := admit()
	if !admitted || x.BeginWait() {
		t.Fatalf("a further request is admitted: %t; it must not wait", admitted)
	}
	x.Finish(nil)
	last.EndWait()
	if _, admitted := admit(); admitted {
		t.Error("a request doesn't count after its wait")
	}
}
