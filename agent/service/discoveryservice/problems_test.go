package discoveryservice

import (
	"testing"
	"time"

	"grapevine/gateway/discovery"
)

func TestListWithWrongDateAges(t *testing.T) {
	now := time.Now()
	ahead := &discovery.List{Stamp: now.Add(100 * 24 * time.Hour).UnixMicro()}
	stale := target{served: ahead, unknown: now.Add(-time.Hour), wasKnown: true}
	if got := stale.age(now); got != time.Hour {
		t.Errorf("got %s, want the hour for which no node has had the current list", got)
	}
}
