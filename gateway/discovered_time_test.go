package gateway_test

import (
	"testing"
	"time"

	"grapevine/gateway/gatewaytest"
)

func TestKeptDestinationsExpire(t *testing.T) {
	withFakeTime(t, func(t *testing.T, f *gatewaytest.Fixture) {
		const key = "gateway/clusters/shop"
		putNow(f, key, `{"destinations":{"a":"http://127.0.0.1:1"}}`)
		putNow(f, key, `{"discover":{"consul":"a"}}`)
		time.Sleep(59 * time.Second)
		putNow(f, key, `{"discover":{"consul":"b"}}`)
		if d, _ := f.Gateway.Table().AwaitedDiscovery(key); time.Until(d.KeptUntil) != time.Second {
			t.Errorf("after a second change: kept for %s, want 1s", time.Until(d.KeptUntil))
		}
		time.Sleep(time.Second)
		f.Gateway.Refresh()
		for i := range f.Gateway.Table().DiscoveredInstances {
			t.Errorf("%s is kept after a minute", i.Address)
		}
	})
}
