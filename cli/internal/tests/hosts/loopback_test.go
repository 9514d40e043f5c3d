//go:build linux

package hosts

import (
	"fmt"
	"strings"
	"testing"

	"grapevine/internal/testing/hosttest"
	"grapevine/internal/testing/testutil"
)

const loopback = "127.0.0.1:9000"

func TestLoopbackAddressIsUsedOnlyOnItsHost(t *testing.T) {
	t.Parallel()
	hosttest.Run(t, func(network *hosttest.Network) {
		nodes := startCluster(t, network, 3)
		a, b := nodes[0], nodes[1]
		sibling := newNode(t, a.Host)
		sibling.port = "8081"
		sibling.run("--gossip", "0.0.0.0:7947", "--admin", "127.0.0.1:0", "--join", a.token())

		start(t, b.Host, service("private", ":9000")...)
		a.cli("config", "set", "gateway/routes/own", "path=/own,backends=http://"+loopback)
		b.await("/own", "private") // an operator's address means each node's own host

		start(t, a.Host, service("stock", ":9000")...)
		var announcer *process
		for i, host := range []string{"127.0.0.1", "127.0.0.2", "localhost", "[::ffff:127.0.0.1]"} {
			route := fmt.Sprint("stock", i)
			announcer = a.announce(route, nil, "--address", "http://"+host+":9000")
			a.await("/"+route, "stock")
			sibling.await("/"+route, "stock")
			b.await("/"+route, "no_destination")
			nodes[2].await("/"+route, "no_destination")
		}

		announcer.Log.Await(t, "2 of 4 gateways")
		testutil.Contains(t, announcer.Log.String(), "--port", "--tunnel")
		for _, n := range []*node{a, b} {
			testutil.Contains(t, n.cli("instances", "list"), "2 of 4 gateways", "--port", "--tunnel")
			doctor := n.command("doctor")
			findings, _ := n.Command(doctor[0], doctor[1:]...).Output() // the exit code also depends on the machine's free disk space
			words := strings.Join(strings.Fields(string(findings)), " ")
			testutil.Contains(t, words, "advice service stock0: 2 of 4 gateways", "--port", "--tunnel")
		}

		a.PowerOff()
		b.agent.stop()
		b.run() // it has the instances from its disk
		if got := b.get("/stock0"); got == "private" {
			t.Error("after a restart, a request has reached an unrelated program")
		}
	})
}

func TestSameLoopbackAddressOnEveryHost(t *testing.T) {
	t.Parallel()
	for name, flags := range map[string][]string{"own-ids": nil, "one-id": {"--instance", "main"}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			hosttest.Run(t, func(network *hosttest.Network) {
				nodes := startCluster(t, network, 3)
				for _, n := range nodes {
					n.announce("shop", service(n.IP, loopback), append(flags, "--address", "http://"+loopback)...)
					n.await("/shop", n.IP)
				}
				for _, n := range nodes {
					testutil.Eventually(t, "all instances are known", func() bool { return !strings.Contains(n.cli("instances", "list"), " of 3 gateways") })
					if got := n.get("/shop"); got != n.IP {
						t.Errorf("%s answers %s, want its own instance", n.IP, got)
					}
				}
			})
		})
	}
}

func TestServicesOfTwoHostsShareALoopbackPort(t *testing.T) {
	t.Parallel()
	hosttest.Run(t, func(network *hosttest.Network) {
		nodes := startCluster(t, network, 2)
		a, b := nodes[0], nodes[1]
		a.announce("billing", service("billing", loopback), "--address", "http://"+loopback)
		a.await("/billing", "billing")
		b.announce("blog", service("blog", loopback), "--address", "http://"+loopback)
		a.await("/blog", "no_destination")
		a.await("/billing", "billing")

		a.cli("config", "set", "gateway/requirements/office", `{"clusters":["billing"],"ipAllowList":["10.0.0.0/8"]}`, "--wait", "all")
		a.await("/billing", "requirement_unmet")
		b.await("/blog", "blog")
	})
}

func TestPortIsCheckedAtTheAnnouncedAddress(t *testing.T) {
	t.Parallel()
	hosttest.Run(t, func(network *hosttest.Network) {
		nodes := startCluster(t, network, 2)
		a := nodes[0]
		a.announce("shop", service("shop", a.IP+":9001"), "--port", "9001")
		for _, n := range nodes {
			n.await("/shop", "shop")
		}

		hidden := a.announce("blog", service("blog", loopback), "--port", "9000")
		wantMisplaced(t, hidden)

		a.agent.stop()
		early := a.announce("mail", service("mail", a.IP+":9003"), "--port", "9003")
		early.Log.Await(t, "component=announce") // it has passed its check, and looks for the agent
		hidden = a.announce("wiki", service("wiki", "127.0.0.1:9002"), "--port", "9002")
		hidden.Log.Await(t, "component=announce")
		a.run()
		a.await("/mail", "mail")
		wantMisplaced(t, hidden)
	})
}

// wantMisplaced waits until agent announce fails, because its program doesn't listen at the announced address.
func wantMisplaced(t *testing.T, p *process) {
	t.Helper()
	p.Log.Await(t, "use --address or --tunnel")
	p.Wait()
	if code := p.ProcessState.ExitCode(); code != 125 {
		t.Errorf("exit code %d, want 125: %s", code, p.Log)
	}
}

func TestHostsShareNoChecksOfLoopbackAddresses(t *testing.T) {
	t.Parallel()
	hosttest.Run(t, func(network *hosttest.Network) {
		nodes := startCluster(t, network, 2)
		nodes[0].cli("config", "set", "gateway/clusters/shop", `{"health":{"active":{"path":"/","interval":"1s","timeout":"1s","probers":1}}}`)
		var programs []*process
		for _, n := range nodes {
			programs = append(programs, start(t, n.Host, service("shop", loopback)...))
			start(t, n.Host, n.command("announce", "--route", "shop", "--path", "/shop", "--address", "http://"+loopback)...)
			n.await("/shop", "shop")
		}
		for i, n := range nodes { // either may be the prober
			isUnhealthy := func() bool { return strings.Contains(n.cli("clusters", "show", "shop", "-o", "json"), `"unhealthy"`) }
			programs[i].stop()
			testutil.Eventually(t, n.IP+" finds its own instance unhealthy", isUnhealthy)
			start(t, n.Host, service("shop", loopback)...)
			testutil.Eventually(t, n.IP+" finds it healthy again", func() bool { return !isUnhealthy() })
		}
	})
}
