package purge

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// twoNodes is the link to one node that works, and one that hangs.
type twoNodes struct{ applied atomic.Uint64 }

func (*twoNodes) Absent() ([]string, bool) { return nil, false }

func (*twoNodes) Gateways() (map[string]string, <-chan struct{}) {
	return map[string]string{"self": "", "works": "", "hangs": ""}, nil
}

func (l *twoNodes) Send(_ context.Context, node string, b Batch) error {
	if node == "hangs" {
		time.Sleep(3 * time.Second)
		return context.DeadlineExceeded
	}
	return b.Apply(func(Purge) { l.applied.Add(1) })
}

func TestInvalidationsAreBoundedAndCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		link := new(twoNodes)
		v := NewInvalidator("self", link)
		defer v.Close()
		v.Add("/first")
		synctest.Wait()
		const rounds = 40 // more than the backlog holds
		for range rounds {
			for i := range maxBatchURLs + 5 {
				v.Add(fmt.Sprint("/", i))
				v.Add("/0")
			}
			time.Sleep(minRoundPause)
			synctest.Wait()
		}
		const sent = 1 + rounds*maxBatchURLs
		if got := link.applied.Load(); got != sent {
			t.Errorf("the node that works has %d URLs, want %d", got, sent)
		}
		time.Sleep(time.Hour)
		if overflowed, undelivered := v.Dropped(); overflowed != 5*rounds || undelivered != sent {
			t.Errorf("%d overflowed and %d are undelivered, want %d and %d", overflowed, undelivered, 5*rounds, sent)
		}
	})
}

func TestInvalidBatchAppliesNothing(t *testing.T) {
	for _, url := range []string{"", "ftp://a/", fmt.Sprintf("/%0*d", maxBatchBytes, 0)} {
		b := Batch{URLs: [][]byte{[]byte("/a"), []byte(url)}}
		if b.Apply(func(p Purge) { t.Errorf("%.20q: %v was applied", url, p) }) == nil {
			t.Errorf("%.20q was accepted", url)
		}
	}
}

func TestLocationSurvivesItsURL(t *testing.T) {
	for _, url := range []string{"/", "http://A.test:80/B//c?D=%2F", "http://[::1]/%2F%25%41%C3%84?", "/a%3Fb%23?\xff?"} {
		at, err := Parse(url)
		if again, _ := Parse(at.URL()); err != nil || again != at {
			t.Errorf("%q: got %q after %q, %v", url, again, at, err)
		}
	}
}
