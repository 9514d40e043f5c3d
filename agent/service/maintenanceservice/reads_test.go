package maintenanceservice

import (
	"testing"

	"grapevine/gateway"
	"grapevine/gateway/gatewaytest"
)

func TestHoldWithAllowReadsIsCheckedAgainstTheOtherRequests(t *testing.T) {
	f := gatewaytest.Start(t, "")
	f.Put("gateway/routes/shop", gatewaytest.Route("/shop", gatewaytest.Backend(t, "shop")))
	for _, method := range []string{"GET", "GET", "OPTIONS", "POST"} {
		f.Ask(method, "/shop")
	}
	f.AwaitMetric(t, `grapevine_requests_total{class="2xx",route="shop"}`, 4)
	use := gateway.ClusterUse{Route: "shop", Cluster: "shop", Kind: "client"}
	for allowReads, want := range map[bool]float64{false: 1, true: 0.25} {
		if got := affectedShare(f.Gateway.Table(), loadRequest{Cluster: "shop", AllowReads: allowReads})(use); got != want {
			t.Errorf("allowReads %t: got %v, want %v", allowReads, got, want)
		}
	}
}
