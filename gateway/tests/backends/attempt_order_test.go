package backends_test

import (
	"testing"

	"grapevine/gateway"
	"grapevine/gateway/discovery"
	"grapevine/gateway/exchange"
	"grapevine/gateway/gatewaytest"
	"grapevine/internal/testing/porttest"
)

func TestPriorityZeroIsUsedFirst(t *testing.T) {
	f := gatewaytest.Start(t, `{routes: {r: {path: /r, cluster: shop}}, clusters: {shop: {discover: {consul: shop}}}}`)
	list := []discovery.Instance{found(t, "a", discovery.Healthy), found(t, "b", discovery.Healthy)}
	a := gatewaytest.AnnounceTo(t, f)
	wantOnly := func(want string) {
		for range 4 {
			if got := f.Get("/r").Seen(t).Backend; got != want {
				t.Errorf("got instance %s, want %s", got, want)
			}
		}
	}
	list[1].Priority = 1
	discover(a, 1, list...)
	wantOnly("a")
	list[0].Priority, list[1].Priority = 1, 0
	discover(a, 2, list...)
	wantOnly("b")
}

func TestThreeRefusingDestinationsAreTriedWhereverARequestBegins(t *testing.T) {
	attempts := make(chan int, 1)
	f := gatewaytest.Start(t, "", func(g *gateway.Gateway) {
		g.Use(func(next exchange.Handler) exchange.Handler {
			return exchange.HandlerFunc(func(x *exchange.Exchange) {
				next.Serve(x)
				attempts <- x.Attempts
			})
		})
	})
	var dead []string
	for range 5 {
		dead = append(dead, "http://"+porttest.Reserve(t))
	}
	f.Put("gateway/routes/r", gatewaytest.Route("/r", dead...))
	for range 10 { // until all are known to refuse
		f.Get("/r")
		<-attempts
	}
	for i := range 2 * len(dead) {
		f.Get("/r")
		if got := <-attempts; got != 3 {
			t.Errorf("request %d made %d attempts, want 3", i, got)
		}
	}
}
