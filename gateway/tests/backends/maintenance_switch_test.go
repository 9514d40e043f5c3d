package backends_test

import (
	"testing"

	"grapevine/gateway/gatewaytest"
)

func TestRequestsAtAClosedPartCountForItsRoute(t *testing.T) {
	t.Parallel()
	f, green := gatewaytest.Start(t, ""), gatewaytest.NewHeldBackend(t)
	f.Put("gateway/clusters/green", `{"destinations":{"a":{"address":"`+green.URL+`"}}}`)
	f.Put("gateway/clusters/shop", `{"destinations":{"a":{"address":"http://127.0.0.1:1"}}}`)
	f.Put("gateway/routes/shop", gatewaytest.OnCluster("/shop", "green"))
	status := f.Occupy(green, "/shop")
	f.Put("gateway/maintenance/green", `{"enabled":true,"grace":"1h"}`)
	if got := f.Gateway.Table().InFlight("shop"); got != 1 {
		t.Errorf("%d requests are in flight, want 1", got)
	}
	close(green.Release)
	<-status
}
