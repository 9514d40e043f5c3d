package acme

import (
	"encoding/json"
	"testing"
	"time"

	"grapevine/kv"
)

func TestTimesInTheFutureLastOnlyTheirLength(t *testing.T) {
	for name, row := range map[string]struct {
		stored func(c *Config, future time.Time) kv.Op
		length time.Duration
	}{
		"failure": {func(_ *Config, future time.Time) kv.Op {
			return putJSON(problemKey(shop), record{Problem: Problem{Host: shop, At: future}, Next: future.Add(time.Hour), Retry: time.Hour})
		}, time.Hour},
		"pause": {func(c *Config, future time.Time) kv.Op {
			return putJSON(pauseKey(authorityOf(c), allHosts), pause{At: future, Until: future.Add(time.Hour)})
		}, time.Hour},
		"budget": {func(c *Config, future time.Time) kv.Op {
			domain := c.domainBudget(shop, future)
			return putJSON(domain.key, usage{Used: domain.size, At: future})
		}, week / defaultWeeklyBudget},
	} {
		t.Run(name, func(t *testing.T) {
			inFakeTime(t, func(t *testing.T, l *leader, a *authority) {
				c := a.withTenants(shop)
				if _, err := l.log.Propose(t.Context(), kv.Txn{Then: []kv.Op{row.stored(c, time.Now().Add(100*day))}}); err != nil {
					t.Fatal(err)
				}
				l.start(c)
				l.wantRequests("at once", a, "new "+shop, 0)
				pass(row.length + time.Minute)
				l.wantIssuer("afterwards", shop, a)
			})
		})
	}
}

// The pauses of earlier releases don't say when they began.
func TestPauseWithoutAStartIsCapped(t *testing.T) {
	inFakeTime(t, func(t *testing.T, l *leader, a *authority) {
		c := a.withTenants(shop)
		key := pauseKey(authorityOf(c), allHosts)
		if _, err := l.log.Propose(t.Context(), kv.Txn{Then: []kv.Op{putJSON(key, pause{Until: time.Now().Add(100 * day)})}}); err != nil {
			t.Fatal(err)
		}
		l.start(c)
		var p pause
		entry, _ := l.store.View().Get(key)
		if err := json.Unmarshal(entry.Value, &p); err != nil || (longestPause-time.Until(p.Until)).Abs() > time.Minute {
			t.Errorf("got %s, %v", entry.Value, err)
		}
	})
}
