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

func TestMissingInstanceOutlastsARestartOfTheNode(t *testing.T) {
	simulate(t, func(t *testing.T, c *Crashes) {
		c.Add(announcing.Crash{Route: "shop", Instance: "a", Instances: 2, ExitStatus: new(1)})
		wantMissing(t, New(c.node), "after a restart", "shop/a", "exit status 1")
		c.IsDismissed = func(string, time.Time) bool { return true }
		wantMissing(t, c, "after a dismissal")
		wantMissing(t, New(c.node), "after a further restart")
	})
}

func TestOverlapOfADeployReplacesNoInstance(t *testing.T) {
	simulate(t, func(t *testing.T, c *Crashes) {
		own, err := c.node.Store.Own("self")
		if err == nil {
			_, err = own.Begin(0)
		}
		if err != nil {
			t.Fatal(err)
		}
		runFor := func(period time.Duration) {
			const key = "gateway/instances/shop/b"
			if err := own.Put(key, []byte(`{"path":"/shop","address":"http://10.0.0.5:80"}`)); err != nil {
				t.Fatal(err)
			}
			wantMissing(t, c, "when another instance comes")
			time.Sleep(period)
			wantMissing(t, c, "while it runs")
			if err := own.Withdraw(key); err != nil {
				t.Fatal(err)
			}
		}
		c.Add(announcing.Crash{Route: "shop", Instance: "a", Instances: 1, ExitStatus: new(1)})
		runFor(filledFor - time.Second)
		wantMissing(t, c, "after a short overlap", "shop/a")
		runFor(filledFor)
		wantMissing(t, c, "after the clean stop of a replacement")
	})
}

func TestFailedTrialIsAnAlarmUntilAnInstancePasses(t *testing.T) {
	simulate(t, func(t *testing.T, c *Crashes) {
		own, err := c.node.Store.Own("self")
		if err == nil {
			_, err = own.Begin(0)
		}
		if err != nil {
			t.Fatal(err)
		}
		const rejected = "instance shop/a has failed its trial: it answers 500"
		failure := announcing.Crash{Route: "shop", Instance: "a", FailedTrial: "it answers 500"}
		c.Add(failure)
		wantMissing(t, c, "after one trial", rejected)

		value := `{"path":"/shop","address":"http://10.0.0.5:80","startedAt":"` + time.Now().Format(time.RFC3339) + `"}`
		if err := own.Put("gateway/instances/shop/a", []byte(value)); err != nil {
			t.Fatal(err)
		}
		c.Alarms()
		time.Sleep(10 * filledFor)
		c.Passed(t.Context(), "blog")
		wantMissing(t, c, "while another instance runs without a verdict", rejected)
		wantMissing(t, New(c.node), "after a restart", rejected)
		c.Passed(t.Context(), "shop")
		wantMissing(t, c, "when it has passed")

		c.Add(failure)
		time.Sleep(missingFor + time.Second)
		wantMissing(t, c, "after an hour")
	})
}
