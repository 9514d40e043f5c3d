package finding

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestEpisodeEndsAfterAGap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var e Episode
		if e.Active() {
			t.Error("it is active before the first event")
		}
		if !e.Extend() {
			t.Error("the first event begins no episode")
		}
		for range 3 {
			time.Sleep(episodeGap - time.Second)
			if !e.Active() || e.Extend() {
				t.Error("it has ended although events continue")
			}
		}
		time.Sleep(episodeGap)
		if e.Active() {
			t.Error("it is active after the gap")
		}
		if !e.Extend() {
			t.Error("an event after the gap begins no episode")
		}
	})
}
