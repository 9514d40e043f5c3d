//go:build linux

package restart

import (
	"crypto/sha256"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/cookiejar"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"grapevine/gateway/auth/login/logintest"
	"grapevine/internal/testing/hosttest"
	"grapevine/internal/testing/programs"
	"grapevine/internal/testing/released"
	"grapevine/internal/testing/testseed"
	"grapevine/internal/testing/testutil"
)

// Nodes restart at random moments, beside other features. No request fails or arrives twice, long exchanges are completed, and
// the quota is exact.

func TestRestartsOfOneNode(t *testing.T) {
	testutil.Extended(t)
	t.Parallel()
	rounds := 10
	if testutil.Short() {
		rounds = 2
	}
	playRestarts(t, "127.0.0.1", []*node{startAlone(t)}, rounds)
}

func TestRestartsOfThreeHosts(t *testing.T) {
	t.Parallel()
	rounds := 2
	if os.Getenv("GRAPEVINE_LONG") != "" {
		rounds = 10
	}
	hosttest.Run(t, func(network *hosttest.Network) { playRestarts(t, hosttest.OwnIP, startCluster(t, network), rounds) })
}

func TestRestartsFromThePreviousReleaseAndBack(t *testing.T) {
	t.Parallel()
	old, current := released.Previous().Agent(t), programs.Path(t, "agent")
	hosttest.Run(t, func(network *hosttest.Network) {
		nodes := startCluster(t, network, old, current, old)
		playRestarts(t, hosttest.OwnIP, nodes, 2)
		for _, n := range nodes {
			testutil.Contains(t, n.cli("status"), released.Previous().Commit)
		}
	})
}

func playRestarts(t *testing.T, ip string, nodes []*node, rounds int) {
	random := rand.New(rand.NewPCG(testseed.First(t), 0))
	b := newBackend(t, ip)
	configure(b, ip, nodes)
	var paid, others []func() int
	for _, n := range nodes {
		for _, c := range n.clients() {
			paid = append(paid, b.post(c, "paid"))
		}
		for _, route := range []string{"tunnel", "announced", "queued", "held"} {
			others = append(others, b.post(n.clients()[random.IntN(3)], route))
		}
		others = append(others, b.post(newClient(t, "http://"+n.named, false), "named"), browse(n))
	}
	for range rounds {
		for _, i := range random.Perm(len(nodes)) {
			nodes[i].installAgent()
			playRestart(b, random, nodes, nodes[i])
			if t.Failed() {
				return
			}
		}
	}
	for _, stop := range others {
		stop()
	}
	sent := 0
	for _, stop := range paid {
		sent += stop()
	}
	checkQuota(nodes, sent)
	if len(nodes) > 1 {
		for i, want := range []string{"200 before", "200 canary", "200 before"} {
			testutil.Contains(t, nodes[i].plain().fetch("GET", "/tried"), want)
		}
	}
}

func configure(b *backend, ip string, nodes []*node) {
	n := nodes[0]
	var provider *logintest.Provider
	issuer := serve(n.t, ip, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { provider.ServeHTTP(w, r) }))
	provider = logintest.New(n.t, issuer)
	n.set("config/timeouts", "timeout=10m")
	n.set("secrets/login", logintest.ClientSecret)
	n.set("config/auth", `{"providers":{"main":{"authority":"`+issuer+`","requireHttpsMetadata":false,"login":{"clientId":"gateway","clientSecret":"secret:login"}}}}`)
	n.set("policies/plan", "by=caller,quota.limit=1000000")
	n.set("consumers/acme", fmt.Sprintf("routes=*,keys=%x,limits.rate=plan", sha256.Sum256([]byte(apiKey))))
	n.set("clusters/queued", "destinations.a="+b.url+",maxConnections=3,queue.scope=cluster")
	n.set("routes/queued", "path=/queued/{**rest},cluster=queued")
	b.route(n, "direct")
	b.route(n, "held")
	b.route(n, "named", "listeners=named")
	b.route(n, "account", "auth.login=true")
	b.route(n, "paid", "credentials.apiKey.header=X-API-Key")
	n.announce("tunnel", b.url, "--tunnel")
	n.announce("announced", b.url)
	for _, each := range nodes {
		each.awaitRoute("tunnel")
		each.awaitRoute("announced")
	}
	if len(nodes) > 1 {
		n.set("routes/tried", "path=/tried,respond.body=before")
		n.cli("config", "set", "gateway/routes/tried", "--merge", "respond.body=canary", "--canary", nodes[1].name, "--manual")
	}
}

// browse logs in once, and then uses the session. It also probes the node, as a load balancer does.
func browse(n *node) (stop func() int) {
	c := n.plain()
	c.Jar, _ = cookiejar.New(nil)
	testutil.Eventually(n.t, "a login", func() bool { return c.fetch("GET", "/account/") == "200 " })
	c.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	return repeat(n.t, func() {
		for _, target := range []string{"/account/", "/ready"} {
			if got := c.fetch("GET", target); !strings.HasPrefix(got, "200 ") {
				n.t.Errorf("%s%s: %s", c.base, target, got)
			}
		}
	})
}

func playRestart(b *backend, random *rand.Rand, nodes []*node, n *node) {
	var open []*long
	for _, through := range nodes { // a tunnel's node relays the requests of the others
		for _, kind := range kinds {
			open = append(open, b.open(through.clients()[random.IntN(3)], "direct", kind), b.open(through.clients()[random.IntN(3)], "tunnel", kind))
		}
	}
	// The hold begins before, during or after the restart. It fails if its node has no API at that moment.
	holder := nodes[random.IntN(len(nodes))]
	held := make(chan result, 1)
	time.AfterFunc(time.Duration(random.IntN(3000))*time.Millisecond, func() {
		held <- holder.try("maintenance", "on", "held", "--hold", "1m", "--grace", "1m", "--for", "2s")
	})
	time.Sleep(time.Duration(random.IntN(1000)) * time.Millisecond)
	old := n.restart()
	for _, l := range open {
		l.finish()
	}
	awaitCleanExit(n.t, old)
	<-held
}

var quotaUsed = regexp.MustCompile(`plan: (\d+) of 1000000 in \S+; (\d+) in`)

// checkQuota allows an uncounted request for each of a node's three clients only if its log has said that one was too slow.
func checkQuota(nodes []*node, sent int) {
	late := 0
	for _, n := range nodes {
		late += 3 * strings.Count(n.log(), "quotas won't count")
	}
	for _, n := range nodes {
		n.await(fmt.Sprint(sent, " counted requests"), func(said string) bool {
			counts := quotaUsed.FindStringSubmatch(said)
			if counts == nil {
				return false
			}
			current, _ := strconv.Atoi(counts[1])
			previous, _ := strconv.Atoi(counts[2])
			missing := sent - current - previous
			n.t.Logf("%s lacks %d of %d requests; %d may have been late", n.name, missing, sent, late)
			return missing >= 0 && missing <= late
		}, "consumers", "show", "acme")
	}
}
