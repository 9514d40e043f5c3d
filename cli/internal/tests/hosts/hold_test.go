//go:build linux

package hosts

import (
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"grapevine/internal/testing/hosttest"
	"grapevine/internal/testing/testutil"
)

// postNumbers sends numbered requests to all nodes over HTTP/1.1 and HTTP/2. stop returns their number.
func postNumbers(t *testing.T, nodes []*node, clients int) (stop func() int64) {
	var sent atomic.Int64
	var stopped atomic.Bool
	var running sync.WaitGroup
	for i := range clients * len(nodes) {
		protocols := new(http.Protocols)
		protocols.SetHTTP1(i%2 == 0)
		protocols.SetUnencryptedHTTP2(i%2 == 1)
		client := &http.Client{Transport: &http.Transport{Protocols: protocols}}
		url := nodes[i/clients].url("/shop")
		running.Go(func() {
			for ; !stopped.Load(); time.Sleep(50 * time.Millisecond) {
				response, err := client.Post(url, "text/plain", strings.NewReader(fmt.Sprint(sent.Add(1))))
				if err != nil || response.StatusCode != http.StatusOK {
					t.Errorf("%s over %s: %v %v", url, protocols, response, err)
					return
				}
				response.Body.Close()
			}
		})
	}
	return func() int64 {
		stopped.Store(true)
		running.Wait()
		return sent.Load()
	}
}

func TestRestartInAHeldMaintenanceLosesNoRequest(t *testing.T) {
	t.Parallel()
	hosttest.Run(t, func(network *hosttest.Network) {
		nodes := startCluster(t, network, 3)
		operator, host := nodes[1], nodes[2]
		old := host.announce("shop", service("old", ":9000"), "--port", "9000")
		for _, n := range nodes {
			n.await("/shop", "old")
		}
		stop := postNumbers(t, nodes, 8)
		old.Log.Await(t, "received <100>")

		operator.cli("maintenance", "on", "shop", "--hold", "5m", "--wait-idle")
		if response, err := client.Post("http://"+host.IP+":9000", "", strings.NewReader("idle")); err == nil {
			response.Body.Close()
		}
		testutil.Eventually(t, "all clients wait", func() bool { return strings.Count(operator.cli("maintenance", "status", "--all"), "8, up to 5m") == 3 })
		old.stop()
		next := host.announce("shop", service("new", ":9001"), "--port", "9001")
		next.Log.Await(t, "announced")
		for _, n := range nodes {
			testutil.Eventually(t, "the new instance is known", func() bool { return strings.Contains(n.cli("instances", "list"), ":9001") })
		}
		_, afterIdle, found := strings.Cut(old.Log.String()+next.Log.String(), "received <idle>")
		if !found || strings.Contains(afterIdle, "received <") {
			t.Errorf("requests have arrived during the maintenance: %s", afterIdle)
		}

		operator.cli("maintenance", "off", "shop")
		testutil.Eventually(t, "traffic flows again", func() bool { return next.Log.Count("received <") > 100 })
		sent := stop()
		next.stop()
		received := old.Log.String() + next.Log.String()
		for number := range sent {
			if got := strings.Count(received, fmt.Sprintf("received <%d>", number+1)); got != 1 {
				t.Errorf("request %d has arrived %d times", number+1, got)
			}
		}
	})
}
