package backends_test

import (
	"bytes"
	"errors"
	"fmt"
	"testing"
	"time"

	"grapevine/gateway/gatewaytest"
	"grapevine/gateway/plan"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
)

const shopRecord = plan.ServicePrefix + "shop"

// record stores the records that the gateway wants, as a leader does, and returns their number.
func (s *timedShop) record() int {
	wanted, view := s.Gateway.Table().ServiceRecords(), s.Store.View()
	var ops []kv.Op
	for entry := range view.Under(plan.ServicePrefix) {
		if wanted[plan.IDOf(string(entry.Key))] == nil {
			ops = append(ops, kv.Delete(entry.Key))
		}
	}
	for id, value := range wanted {
		if entry, _ := view.Get(kv.Key(plan.ServicePrefix + id)); !bytes.Equal(entry.Value, value) {
			ops = append(ops, kv.Put(kv.Key(plan.ServicePrefix+id), value))
		}
	}
	if ops != nil {
		s.Txn(ops...)
	}
	return len(wanted)
}

// crashPreviews announces services with the numbers in [first, end), and withdraws them.
func (s *timedShop) crashPreviews(first, end int) {
	announce := func(key kv.Key) error { return s.Own.Put(key, fmt.Appendf(nil, `{"path":"/%s","tunnel":true}`, key)) }
	withdraw := func(key kv.Key) error { return s.Own.Withdraw(key) }
	for _, step := range []func(kv.Key) error{announce, withdraw} {
		var err error
		for i := first; i < end; i++ {
			err = errors.Join(err, step(gatewaytest.InstanceKey(fmt.Sprintf("p%d/a", i))))
		}
		s.Do(err)
	}
	time.Sleep(time.Minute)
}

func TestLimitForgetsTheServicesThatNobodyAsksFor(t *testing.T) {
	for _, hasRecords := range []bool{false, true} {
		for _, isNewest := range []bool{false, true} {
			withTimedShop(t, func(s *timedShop) {
				settle := func() {
					if hasRecords {
						s.record()
						s.record()
					}
					s.Put("gateway/routes/other", fmt.Sprintf(`{"path":"/%d","respond":{}}`, time.Now().Unix())) // another table
				}
				if !isNewest {
					s.crash()
					settle()
					s.wantAfter(time.Minute, plan.ServiceDown, keptFromSite)
				}
				s.crashPreviews(0, 1010)
				settle()
				if isNewest {
					for id := range s.Gateway.Table().ServiceRecords() {
						s.Gateway.Table().NoteMissedRequests(map[string]time.Duration{id: 0})
					}
					s.crash()
					time.Sleep(time.Minute)
					settle()
				}
				s.wantAfter(time.Minute, plan.ServiceDown, keptFromSite)
				if got := len(s.Gateway.Table().Services()); got != 1000 {
					s.T.Errorf("records %t, newest %t: %d services are down, want 1000", hasRecords, isNewest, got)
				}
			})
		}
	}
}

// A write that was proposed before a quorum was lost can take effect long afterwards.
func TestLateRecordOfAnEarlierEndDoesNotCount(t *testing.T) {
	withTimedShop(t, func(s *timedShop) {
		s.stopCleanly()
		late := s.Gateway.Table().ServiceRecords()["shop"]
		time.Sleep(time.Second)
		s.AnnounceShop("a", "http://127.0.0.1:1")
		s.crash()
		s.Put(shopRecord, string(late))
		s.wantAfter(time.Minute, plan.ServiceDown, keptFromSite)
	})
}

func TestProtectingSettingsKeepTheRouteOfTheirService(t *testing.T) {
	const settings, refused = "gateway/routes/shop", `"status":403`
	for state, end := range map[plan.ServiceState]func(*timedShop){plan.ServiceStopped: (*timedShop).stopCleanly, plan.ServiceDown: (*timedShop).crash} {
		withTimedShop(t, func(s *timedShop) {
			s.Put(settings, `{"ipAllowList":["10.0.0.0/8"]}`)
			s.Announce("next/a", "/shop/{**rest}", "http://127.0.0.1:2")
			end(s)
			s.wantAfter(time.Minute, state, refused)
			for range 2 {
				s.record()
				time.Sleep(48 * time.Hour)
			}
			s.record()
			s.restart()
			s.wantAfter(time.Minute, plan.ServiceStopped, refused)
			testutil.Contains(s.T, fmt.Sprint(s.Gateway.Table().UnfollowedServices()), "keep its hosts and path closed")

			s.Do(s.Own.Withdraw(gatewaytest.InstanceKey("next/a")))
			time.Sleep(48 * time.Hour)
			s.Put(settings, `{"timeout":"1m"}`)
			s.record()
			s.wantAfter(time.Second, "", "site")
		})
	}
}

func TestRecordFromTheFutureDoesNotHideACrash(t *testing.T) {
	withTimedShop(t, func(s *timedShop) {
		s.stopCleanly()
		s.Put(shopRecord, fmt.Sprintf(`{"ended":%d}`, time.Now().Add(time.Hour).UnixMilli()))
		s.AnnounceShop("a", "http://127.0.0.1:1")
		s.crash()
		s.wantAfter(time.Minute, plan.ServiceDown, keptFromSite)
	})
}

func TestRecordOfLevel11CountsUntilTheNextEnd(t *testing.T) {
	withTimedShop(t, func(s *timedShop) {
		s.stopCleanly()
		s.Put(shopRecord, `{"route":{"path":"/shop/{**rest}","cluster":"shop"},"down":true}`)
		s.wantAfter(time.Minute, plan.ServiceDown, keptFromSite)
		s.AnnounceShop("a", "http://127.0.0.1:1")
		s.stopCleanly()
		for range 2 {
			s.wantAfter(2*time.Hour, "", "site")
			s.Put("gateway/maintenance/shop", `{"enabled":false}`) // the service is validated again
		}
	})
}

func TestInstancesMustOutliveANewerRecord(t *testing.T) {
	withTimedShop(t, func(s *timedShop) {
		s.Put(shopRecord, fmt.Sprintf(`{"ended":%d}`, time.Now().UnixMilli()))
		if s.record() != 1 {
			s.T.Error("the record is deleted at once")
		}
		time.Sleep(11 * time.Second)
		if s.record() != 0 {
			s.T.Error("the record of a running service stays")
		}
	})
}

func TestUnchangedRecordIsNotEncodedAgain(t *testing.T) {
	withTimedShop(t, func(s *timedShop) {
		s.crash()
		first := s.Gateway.Table().ServiceRecords()["shop"]
		s.Announce("blog/a", "/blog", "http://127.0.0.1:2")
		if second := s.Gateway.Table().ServiceRecords()["shop"]; &first[0] != &second[0] {
			s.T.Error("the record was encoded twice")
		}
	})
}
