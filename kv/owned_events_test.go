package kv

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"
)

func TestEventsOfOwnedKeysHaveVersionsAndOwners(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, own := ownerStore(t, "n1")
		announce(t, own, instance+"stays", "1")
		_, w := s.Follow("gateway")
		next := func(want string) {
			t.Helper()
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			batch, _ := w.Next(ctx) // the timeout means that there are no events
			got := ""
			for _, event := range batch.Events {
				e := event.Entry
				got += fmt.Sprintf("%d %s v%d %s-%s by %s of %s;", event.Type, e.Key[len(instance):], e.Version, e.CreateRev, e.ModRev, e.By, e.Own.Owner)
			}
			if got != want {
				t.Errorf("got %q; want %q", got, want)
			}
		}
		announce(t, own, instance+"a", "1")
		next("0 a v1 0.2-0.2 by n1 of n1;")
		announce(t, own, instance+"a", "2")
		next("0 a v2 0.2-0.3 by n1 of n1;")
		noError(t, own.Withdraw(instance+"a"))
		next("1 a v0 0.0-0.4 by n1 of n1;")
		announce(t, own, instance+"brief", "1")
		noError(t, own.Withdraw(instance+"brief"))
		next("")
		const many = 2*maxTrailCommits + 1 // the watcher has to compare all keys
		for i := range many {
			announce(t, own, instance+"a", fmt.Sprint(i))
		}
		next(fmt.Sprintf("0 a v%d 0.7-0.%d by n1 of n1;", many, 6+many))
	})
}
