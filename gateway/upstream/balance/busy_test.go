package balance

import (
	"testing"
	"testing/synctest"
	"time"

	"grapevine/gateway/exchange"
)

func TestOnlyResponsesWithoutALengthStopDelayingAStop(t *testing.T) {
	for length, delays := range map[int64]bool{10: true, -1: false} {
		synctest.Test(t, func(t *testing.T) {
			var b Busy
			x := &exchange.Exchange{Response: exchange.Response{ContentLength: length}}
			b.AddResponse(x)
			time.Sleep(time.Hour) // the limit counts from the stop
			b.DelaysStop()
			time.Sleep(endlessAfter - time.Second)
			if !b.DelaysStop() {
				t.Errorf("length %d: the stop doesn't wait", length)
			}
			time.Sleep(2 * time.Second)
			if got := b.DelaysStop(); got != delays {
				t.Errorf("length %d: after %s, DelaysStop is %t", length, endlessAfter, got)
			}
			x.Finish(nil)
			if b.DelaysStop() {
				t.Errorf("length %d: the stop waits after the response's end", length)
			}
		})
	}
}
