//go:build linux

package examples

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"grapevine/internal/testing/hosttest"
	"grapevine/internal/testing/programs"
	"grapevine/internal/testing/testutil"
)

var (
	// onHost matches a command of the page on clusters, with its host and its output.
	onHost      = regexp.MustCompile("(?m)^host-(\\d)\\$ (.*)\n(?:([^h`].*\n))?")
	shownToken  = regexp.MustCompile(`gvt1\.\S+|TOKEN`)
	readmeJoins = regexp.MustCompile(`(?m)^(agent (?:run --gossip|token join).*?) +#`)
)

// threeHosts has a shell in a clone of the repository on each host.
type threeHosts struct {
	shells []*shell
	ips    []string
	token  string
}

func onThreeHosts(t *testing.T, test func(*threeHosts)) {
	t.Parallel()
	for _, program := range []string{"curl", "python3", "node"} {
		testutil.Tool(t, program)
	}
	hosttest.Run(t, func(network *hosttest.Network) {
		h := new(threeHosts)
		for i := range 3 {
			dir := checkout(t)
			for _, program := range []string{"agent", "echo", "go-service"} {
				link(t, dir, program, programs.Path(t, program))
			}
			host := network.Add()
			s := startShellWith(t, host.Command("bash"), dir, "AGENT_ADDR=unix://grapevine-data/agent.sock", "CURL_HOME="+dir, fmt.Sprint("AGENT_NODE=host-", i+1))
			s.run("bin/echo 127.0.0.1:5010 127.0.0.1:5012 &")
			s.expect(step{command: "curl 127.0.0.1:5010 && curl 127.0.0.1:5012"})
			if i > 0 { // unrelated programs, whose responses match no page
				s.run("for port in 9000 9001 9002 9003; do python3 -m http.server --bind 127.0.0.1 $port & done &")
			}
			h.shells = append(h.shells, s)
			h.ips = append(h.ips, host.IP)
		}
		for _, s := range h.shells {
			s.clients = h.shells
		}
		test(h)
	})
}

// do runs a command for joining nodes.
func (h *threeHosts) do(host int, shown step) {
	s := h.shells[host]
	switch {
	case strings.HasPrefix(shown.command, "agent run"):
		s.run(shownToken.ReplaceAllString(shown.command, h.token) + " &")
		s.run("disown -a") // the pages wait for all their jobs
		s.expect(step{command: "curl -f localhost:8080/ready"})
	case shown.command == "agent token join":
		output, _ := s.run(shown.command + " 2>/dev/null")
		h.token = strings.TrimSpace(output)
	default:
		s.do(shown)
	}
}

func TestGuidesOnHosts(t *testing.T) {
	onThreeHosts(t, func(h *threeHosts) {
		for _, line := range onHost.FindAllStringSubmatch(read(t, "../docs/operations/cluster.md"), -1) {
			h.do(int(line[1][0]-'1'), step{line[2], line[3]})
		}
		h.shells[0].play(read(t, guides+"maintenance.md"))
		h.shells[0].play(strings.ReplaceAll(read(t, guides+"announce.md"), "IP=127.0.0.1", "IP="+h.ips[0]))
	})
}

func TestREADMEOnHosts(t *testing.T) {
	onThreeHosts(t, func(h *threeHosts) {
		readme := read(t, "../README.md")
		joins := readmeJoins.FindAllStringSubmatch(readme, -1)
		h.do(0, step{command: strings.ReplaceAll(joins[0][1], "10.0.0.1", h.ips[0])})
		h.do(0, step{command: joins[1][1]})
		for _, host := range []int{1, 2} {
			h.do(host, step{command: strings.ReplaceAll(joins[2][1], "10.0.0.2", h.ips[host])})
		}

		answers := []string{`..."target":"/shop/cart"...`, "...deploy...", "...\n" + `..."target":"/stock/7"...`}
		for line := range strings.Lines(pastedBlock.FindStringSubmatch(readme)[1]) {
			next := step{command: strings.TrimSpace(line)}
			if strings.Contains(line, "curl ") {
				next.output, answers = answers[0], answers[1:]
			}
			h.shells[0].do(next)
		}
		if len(answers) > 0 {
			t.Errorf("no request has received %q", answers)
		}
	})
}
