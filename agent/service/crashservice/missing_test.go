package crashservice

import (
	"testing"
	"time"

	"grapevine/agent/announcing"
	"grapevine/internal/testing/testutil"
)

func wantMissing(t *testing.T, c *Crashes, when string, texts ...string) {
	t.Helper()
	alarms := c.Alarms()
	if len(alarms) != min(len(texts), 1) {
		t.Fatalf("%s: got %v, want %q", when, alarms, texts)
	}
	if len(alarms) > 0 {
		testutil.Contains(t, alarms[0].Text, texts...)
	}
}

func TestCrashedInstanceIsMissingForAnHour(t *testing.T) {
	simulate(t, func(t *testing.T, c *Crashes) {
		c.Add(announcing.Crash{Route: "shop", Instance: "a", Instances: 2})
		wantMissing(t, c, "while it may reconnect")
		time.Sleep(reconnectWithin)
		wantMissing(t, c, "after that", "shop/a", "the 2 instances")
		time.Sleep(missingFor - reconnectWithin)
		wantMissing(t, c, "at the end of the hour", "shop/a")
		time.Sleep(time.Second)
		wantMissing(t, c, "after the hour")
	})
}

func TestMissingInstanceCanBeDismissed(t *testing.T) {
	simulate(t, func(t *testing.T, c *Crashes) {
		for _, route := range []string{"shop", "blog"} {
			c.Add(announcing.Crash{Route: route, Instance: "a", Instances: 2, ExitStatus: new(1)})
		}
		c.IsDismissed = func(route string, _ time.Time) bool { return route == "shop" }
		wantMissing(t, c, "after the dismissal of shop", "blog/a")
	})
}

func TestFailingStartsAreAnAlarmButNoEvents(t *testing.T) {
	simulate(t, func(t *testing.T, c *Crashes) {
		c.Add(announcing.Crash{Route: "shop", Starting: true})
		time.Sleep(time.Minute)
		wantMissing(t, c, "after one start")
		c.Add(announcing.Crash{Route: "shop", Starting: true})
		wantMissing(t, c, "after two starts", "last 2 starts of service shop")
		if events := c.Events(); len(events) > 0 {
			t.Errorf("got the events %v", events)
		}
	})
}
