package upstream

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/gateway/spec"
	"grapevine/gateway/upstream/health"
)

// dialByName connects to up…, is refused by down…, and otherwise hangs.
func dialByName(name string) health.Dial {
	return func(ctx context.Context) (net.Conn, error) {
		switch {
		case strings.HasPrefix(name, "up"):
			conn, _ := net.Pipe()
			return conn, nil
		case strings.HasPrefix(name, "down"):
			return nil, errors.New("refused")
		}
		<-ctx.Done()
		return nil, ctx.Err()
	}
}

func TestCheckedDestinationsArePreferred(t *testing.T) {
	for destinations, want := range map[string]string{
		"up,new":                 "up / new",
		"new":                    "new / ",
		"up,new1,new2":           "new1 new2 up / ",
		"down,new":               "new / down",
		"up status=draining,new": "new / ",
		"up,new region=eu":       "up / new",
		"up region=eu,new region=eu,down1,down2,down3": "up / new down1 down2 down3",
	} {
		synctest.Test(t, func(t *testing.T) {
			c := newLinedUpCluster(t, spec.Cluster{}, strings.Split(destinations, ",")...)
			monitor := health.NewMonitor(slog.New(slog.DiscardHandler), nil)
			defer monitor.Close()
			group := monitor.NewGroup("c", func() {})
			defer group.Close()
			for _, d := range c.destinations {
				d.health = group.Member(d.address, dialByName(d.address))
			}
			group.Enter(health.PolicyOf(&spec.Health{Active: &spec.ActiveHealth{}}), c.members())
			synctest.Wait()
			l := c.selectDestinations(time.Now())
			if got := c.addressesInOrder(l); got != want || l.panics {
				t.Errorf("%s: used %q, panics %t; want %q", destinations, got, l.panics, want)
			}
		})
	}
}
