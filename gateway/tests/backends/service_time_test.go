package backends_test

import (
	"context"
	"errors"
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/gateway"
	"grapevine/gateway/gatewaytest"
	"grapevine/gateway/plan"
	"grapevine/internal/testing/kvtest"
	"grapevine/kv"
)

// keptFromSite is a part of the answer for a service whose route has expired.
const keptFromSite = "down, or is still starting"

// timedShop is a gateway in fake time, with a catch-all and one instance of the service shop.
type timedShop struct {
	*gatewaytest.Announcer
	stop func()
}

func withTimedShop(t *testing.T, test func(*timedShop)) {
	synctest.Test(t, func(t *testing.T) {
		s := &timedShop{gatewaytest.AnnounceTo(t, &gatewaytest.Fixture{Store: gatewaytest.NewStore(t)}), func() {}}
		s.restart()
		defer func() { s.stop() }()
		s.Put("gateway/routes/site", `{"path":"/{**r}","respond":{"body":"site"}}`)
		s.AnnounceShop("a", "http://127.0.0.1:1")
		test(s)
	})
}

func (s *timedShop) restart() {
	s.stop()
	s.Fixture = gatewaytest.NewFixture(s.T, s.Store, gateway.Options{})
	g := s.Gateway
	if err := g.Load(); err != nil {
		s.T.Fatal(err)
	}
	ctx, cancel := context.WithCancel(s.T.Context())
	go g.Run(ctx)
	s.stop = func() {
		cancel()
		synctest.Wait()
		g.Close()
	}
}

func (s *timedShop) crash() { s.Do(s.Own.Withdraw(gatewaytest.InstanceKey("shop/a"))) }

// wantAfter waits, and checks the state and a part of the answer.
func (s *timedShop) wantAfter(d time.Duration, state plan.ServiceState, answer string) {
	s.T.Helper()
	time.Sleep(d)
	w := httptest.NewRecorder()
	s.Gateway.ServeHTTP(w, httptest.NewRequest("POST", "/shop/x", nil))
	if got, _ := s.Gateway.Table().Service("shop"); got.State != state || !strings.Contains(w.Body.String(), answer) {
		s.T.Fatalf("the state is %q, and the answer %s; want %q and %s", got.State, w.Body, state, answer)
	}
}

func TestLingerBeginsAtTheEndOfAMaintenance(t *testing.T) {
	for _, cluster := range []string{"shop", ""} {
		for _, local := range []bool{false, true} {
			withTimedShop(t, func(s *timedShop) {
				window := fmt.Sprintf(`{"enabled":true,"until":%q}`, time.Now().Add(48*time.Hour).Format(time.RFC3339))
				if local {
					s.Do(s.Gateway.BeginLocal(cluster, []byte(window), "ann"))
				} else {
					s.Put(strings.TrimSuffix("gateway/maintenance/"+cluster, "/"), window)
				}
				s.crash()
				if local {
					s.restart()
				}
				s.wantAfter(48*time.Hour-time.Second, plan.ServiceMaintenance, "maintenance")
				s.wantAfter(30*time.Second, plan.ServiceDown, "no_destination")
				s.wantAfter(2*time.Second, plan.ServiceDown, keptFromSite)
			})
		}
	}
}

func TestServiceStaysDown(t *testing.T) {
	withTimedShop(t, func(s *timedShop) {
		s.crash()
		for range 24 {
			s.wantAfter(59*time.Minute, plan.ServiceDown, keptFromSite)
		}
		s.wantAfter(25*time.Minute, "", "site")

		s.AnnounceShop("a", "http://127.0.0.1:1")
		s.crash()
		s.wantAfter(61*time.Minute, "", "site")

		s.AnnounceShop("a", "http://127.0.0.1:1")
		drain(s.Announcer, "shop/a")
		s.crash()
		s.wantAfter(29*time.Second, plan.ServiceStopped, "no_destination")
		s.wantAfter(2*time.Second, "", "site")
	})
}

func TestClusterStaysWhileARouteRefersToIt(t *testing.T) {
	withTimedShop(t, func(s *timedShop) {
		s.Put("gateway/routes/own", gatewaytest.OnCluster("/shop/x", "shop"))
		s.crash()
		s.wantAfter(48*time.Hour, plan.ServiceStopped, "no_destination")
		s.Put(plan.ServicePrefix+"shop", string(s.Gateway.Table().ServiceRecords()["shop"]))
		s.restart()
		s.Do(s.Check(kv.Put("gateway/routes/own", []byte(gatewaytest.OnCluster("/edited", "shop")))))
		s.Delete("gateway/routes/own")
		if records := s.Gateway.Table().ServiceRecords(); plan.HasDefinition(records["shop"]) {
			s.T.Errorf("still needs %s", records)
		}
		s.Delete(plan.ServicePrefix + "shop")
		s.wantAfter(2*time.Second, "", "site")
	})
}

func TestMaintenanceOfAStoppedService(t *testing.T) {
	withTimedShop(t, func(s *timedShop) {
		drain(s.Announcer, "shop/a")
		time.Sleep(2 * time.Hour) // the hour begins when the instance leaves
		s.crash()
		for range 2 {
			s.wantAfter(59*time.Minute, "", "site")
			if there, _ := s.Gateway.Table().FindCluster("shop"); !there || len(s.Gateway.Table().Services()) > 0 {
				s.T.Fatal("the service must be known, but not listed")
			}
			if absent := s.Gateway.Table().AbsentServices(); len(absent) != 1 || absent[0].State != plan.ServiceStopped {
				s.T.Errorf("got the absent services %+v, want shop as stopped", absent)
			}
			s.Put("gateway/maintenance/shop", `{"enabled":true}`)
			s.wantAfter(2*time.Hour, plan.ServiceMaintenance, "maintenance")
			s.Delete("gateway/maintenance/shop")
		}
		s.wantAfter(61*time.Minute, "", "site")
		if there, _ := s.Gateway.Table().FindCluster("shop"); there {
			s.T.Error("the service is known after an hour")
		}
		if absent := s.Gateway.Table().AbsentServices(); len(absent) > 0 {
			s.T.Errorf("got the absent services %+v after an hour", absent)
		}
	})
}

func TestStoppedServicesLeaveRoomForACrashedOne(t *testing.T) {
	withTimedShop(t, func(s *timedShop) {
		const stopped, limit = 1010, 1000
		announce := func(key kv.Key) error { return s.Own.Put(key, fmt.Appendf(nil, `{"path":"/%s","tunnel":true}`, key)) }
		drain := func(key kv.Key) error { return kvtest.Drain(s.Store, s.Own, key) }
		withdraw := func(key kv.Key) error { return s.Own.Withdraw(key) }
		for _, step := range []func(kv.Key) error{announce, drain, withdraw} {
			var err error
			for i := range stopped {
				err = errors.Join(err, step(gatewaytest.InstanceKey(fmt.Sprintf("s%d/a", i))))
			}
			s.Do(err)
		}
		time.Sleep(time.Minute)
		s.crash()
		s.wantAfter(time.Minute, plan.ServiceDown, keptFromSite)
		known := 0
		for i := range stopped {
			if there, _ := s.Gateway.Table().FindCluster(fmt.Sprint("s", i)); there {
				known++
			}
		}
		if known != limit {
			s.T.Errorf("%d stopped services are known, want %d", known, limit)
		}
	})
}

func TestPlannedMaintenanceBringsBackAStoppedService(t *testing.T) {
	withTimedShop(t, func(s *timedShop) {
		from := time.Now().Add(30 * time.Minute).UTC()
		const window = `{"enabled":true,"from":"%s","until":"%s"}`
		s.Put("gateway/maintenance/shop/planned", fmt.Sprintf(window, from.Format(time.RFC3339), from.Add(2*time.Hour).Format(time.RFC3339)))
		drain(s.Announcer, "shop/a")
		s.crash()
		s.wantAfter(29*time.Minute, "", "site")
		s.wantAfter(2*time.Minute, plan.ServiceMaintenance, "maintenance")
		s.wantAfter(118*time.Minute, plan.ServiceMaintenance, "maintenance")
		s.wantAfter(10*time.Minute, "", "site")
	})
}

func TestDrainedInstanceGetsNothingFromARestartedGateway(t *testing.T) {
	withTimedShop(t, func(s *timedShop) {
		drain(s.Announcer, "shop/a")
		s.restart()
		s.wantAfter(time.Second, plan.ServiceStopped, "no_destination")
	})
}
