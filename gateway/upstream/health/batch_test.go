package health_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"grapevine/gateway/upstream/health"
)

// add adds a site to the group of each node.
func (c *cluster) add(mode string) {
	i := len(c.sites)
	c.sites = append(c.sites, newSite(mode))
	for _, n := range c.nodes {
		n.members = append(n.members, n.Member(fmt.Sprintf("http://site%d", i), n.dial(i, c.sites[i])))
		n.Enter(defaultChecks(), n.members[i:])
	}
}

func TestFirstGoodResultsAreSharedTogether(t *testing.T) {
	inFakeTime(t, func(t *testing.T) {
		c := newCluster(t, 4, 0, defaultChecks())
		time.Sleep(10 * time.Second)
		for range 20 {
			c.add("200")
			time.Sleep(time.Second)
		}
		time.Sleep(30 * time.Second)
		for i := range c.sites {
			c.want(i, health.Healthy)
			probers := c.sharingNodes(i)
			for id, checks := range c.since(i, begin) {
				if len(probers) != 2 || checks != 1 && !slices.Contains(probers, id) {
					t.Errorf("site %d has the probers %v, and %d checks of %s", i, probers, checks, id)
				}
			}
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		for id, n := range c.nodes {
			if moments := slices.CompactFunc(n.sharedAt, time.Time.Equal); len(moments) > 5 {
				t.Errorf("%s has shared results at %d moments", id, len(moments))
			}
		}
	})
}

func TestAFirstFailureIsSharedAtOnce(t *testing.T) {
	inFakeTime(t, func(t *testing.T) {
		c := newCluster(t, 4, 0, defaultChecks())
		time.Sleep(12 * time.Second)
		c.add("500")
		time.Sleep(300 * time.Millisecond)
		if ids := c.sharingNodes(0); len(ids) != 2 {
			t.Errorf("%v share the failure; want two nodes", ids)
		}
	})
}

func TestANewDestinationWithoutResultsIsCheckedAgain(t *testing.T) {
	inFakeTime(t, func(t *testing.T) {
		c := newCluster(t, 4, 0, defaultChecks())
		c.change(func() { c.refusesResults = true })
		time.Sleep(12 * time.Second)
		c.add("200")
		time.Sleep(time.Second)
		from := time.Now()
		time.Sleep(16 * time.Second)
		if checks := c.since(0, from); len(checks) != 4 {
			t.Errorf("checked again by %v; want all nodes", checks)
		}
	})
}

func TestOnlyGoodResultsOfRemovedDestinationsLinger(t *testing.T) {
	remove := func(n *node) { n.Leave(n.members) }
	for name, tt := range map[string]struct {
		mode   string
		change func(*node)
		within time.Duration
	}{
		"good":         {"200", remove, 11 * time.Second},
		"failure":      {"500", remove, 300 * time.Millisecond},
		"switched off": {"200", func(n *node) { n.Enter(health.PolicyOf(nil), n.members) }, 300 * time.Millisecond},
		"back": {"200", func(n *node) {
			remove(n)
			n.Enter(defaultChecks(), []*health.Member{n.Member("http://site0", newSite("hang").dial)})
		}, 300 * time.Millisecond},
	} {
		inFakeTime(t, func(t *testing.T) {
			c := newCluster(t, 3, 0, defaultChecks())
			c.add(tt.mode)
			time.Sleep(32 * time.Second)
			before := c.sharingNodes(0)
			for _, n := range c.nodes {
				tt.change(n)
			}
			time.Sleep(tt.within)
			if after := c.sharingNodes(0); len(before) != 2 || len(after) > 0 {
				t.Errorf("%s: results were shared by %v, and after %v by %v", name, before, tt.within, after)
			}
		})
	}
}

func TestThousandsOfChecksDoNotBunch(t *testing.T) {
	inFakeTime(t, func(t *testing.T) {
		sites := make([]*site, 2000)
		for i := range sites {
			sites[i] = newSite("refuse")
		}
		watch(t, defaultChecks(), sites...)
		time.Sleep(35 * time.Second)
		bunches := map[time.Time]int{}
		for _, s := range sites {
			for _, at := range s.times()[1:] {
				bunches[at.Truncate(10*time.Millisecond)]++
			}
		}
		for at, checks := range bunches {
			if checks > 50 {
				t.Errorf("%d checks begin within 10 ms of %v", checks, at.Sub(begin))
			}
		}
	})
}
