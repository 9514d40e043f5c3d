package crashservice

import (
	"testing"
	"testing/synctest"
	"time"

	"grapevine/agent/announcing"
	"grapevine/agent/service"
	"grapevine/agent/service/gatewaynode"
	"grapevine/internal/base/clock"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
	"grapevine/kv/consensus"
)

func simulate(t *testing.T, test func(*testing.T, *Crashes)) {
	synctest.Test(t, func(t *testing.T) {
		store, err := kv.Open(kv.Options{})
		if err != nil {
			t.Fatal(err)
		}
		defer store.Close()
		test(t, New(&gatewaynode.Node{Node: service.Node{Store: store, Clock: clock.New(nil)}}))
	})
}

func killed(route string) announcing.Crash {
	return announcing.Crash{Route: route, Instance: "a", ExitStatus: new(137)}
}

func TestRepeatedCrashesAreAnAlarm(t *testing.T) {
	simulate(t, func(t *testing.T, c *Crashes) {
		for _, route := range []string{"shop", "blog", "shop", "blog", "shop"} {
			c.Add(killed(route))
			time.Sleep(2 * time.Minute)
			if route == "blog" && len(c.Alarms()) > 0 {
				t.Errorf("after two crashes of a service: got %v", c.Alarms())
			}
		}
		alarms := c.Alarms()
		if len(alarms) != 1 {
			t.Fatalf("got %v, want one alarm", alarms)
		}
		testutil.Contains(t, alarms[0].Text, "shop", "3 times", "exit status 137")
		time.Sleep(time.Second)
		if len(c.Alarms()) > 0 {
			t.Errorf("over ten minutes after the first crash: got %v", c.Alarms())
		}
	})
}

func TestCrashesDuringAMaintenanceAreOnlyEvents(t *testing.T) {
	for key, want := range map[kv.Key]int{"gateway/maintenance": 0, "gateway/maintenance/shop": 0, "gateway/maintenance/blog": 1} {
		simulate(t, func(t *testing.T, c *Crashes) {
			log := consensus.NewSingle(c.node.Store, func(_, _ kv.View) error { return nil })
			write := func(value string) {
				if _, err := log.Propose(t.Context(), kv.Txn{Then: []kv.Op{kv.Put(key, []byte(value))}}); err != nil {
					t.Fatal(err)
				}
			}
			write(`{"enabled":true}`)
			for range manyCrashes {
				c.Add(killed("shop"))
			}
			write(`{"enabled":false}`)
			if len(c.Alarms()) != want || len(c.Events()) != manyCrashes {
				t.Errorf("%s: got the alarms %v and the events %v, want %d and %d", key, c.Alarms(), c.Events(), want, manyCrashes)
			}
		})
	}
}

func TestLostConnectionIsACrashOnlyAfterAWhile(t *testing.T) {
	simulate(t, func(t *testing.T, c *Crashes) {
		c.Add(announcing.Crash{Route: "shop", Instance: "a"})
		if got := c.Events(); len(got) > 0 {
			t.Errorf("at once: got %v", got)
		}
		time.Sleep(reconnectWithin)
		if got := c.Events(); len(got) != 1 || got[0].Reason != "its connection has ended without a drain" {
			t.Errorf("later: got %v", got)
		}
	})
}
