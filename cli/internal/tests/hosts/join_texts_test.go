//go:build linux

package hosts

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"grapevine/internal/testing/hosttest"
	"grapevine/internal/testing/programs"
	"grapevine/internal/testing/testutil"
)

// runPlain starts or restarts an agent with the default addresses, unless settings, which are flags or variables, set others.
func (n *node) runPlain(settings ...string) {
	if n.agent != nil {
		n.agent.stop()
	}
	command := []string{"env"}
	flags := []string{programs.Path(n.t, "agent"), "run", "--data-dir", n.dir, "--node", n.name()}
	for _, setting := range settings {
		if strings.HasPrefix(setting, "AGENT_") {
			command = append(command, setting)
		} else {
			flags = append(flags, strings.Fields(setting)...)
		}
	}
	n.agent = start(n.t, n.Host, append(command, flags...)...)
}

var (
	gossipSetting = regexp.MustCompile(`(--gossip |AGENT_GOSSIP=)[\d.]+:\d+`)
	joinSetting   = regexp.MustCompile(gossipSetting.String() + `|(--join |AGENT_JOIN=)(TOKEN|gvt1\S+)`)
	shownToken    = regexp.MustCompile(`TOKEN|gvt1\S+`)
)

// between returns the part of a file from one text to another.
func between(t *testing.T, file, from, to string) string {
	data, err := os.ReadFile("../../../../" + file)
	_, text, found := strings.Cut(string(data), from)
	if err != nil || !found {
		t.Fatalf("%s lacks %q: %v", file, from, err)
	}
	text, _, _ = strings.Cut(text, to)
	return text
}

// The settings before "agent token join" in a text are for the first host, and the others for the second. That one has already run
// alone, as after the installation of the package.
func TestEachTextOnJoiningWorks(t *testing.T) {
	t.Parallel()
	page := func(file, from, to string) func(*node) string {
		return func(n *node) string { return between(n.t, file, from, to) }
	}
	said := func(args ...string) func(*node) string {
		return func(n *node) string {
			command := n.command(args...)
			output, _ := n.Command(command[0], command[1:]...).CombinedOutput() // doctor fails if it has advice
			text, _, _ := strings.Cut(string(output), "To start all nodes")
			return text
		}
	}
	for name, text := range map[string]func(*node) string{
		"README":    page("README.md", "To [join nodes]", "Next, follow"),
		"guide":     page("docs/operations/cluster.md", "## Join nodes", "host-3$"),
		"install":   page("docs/operations/install.md", "## Join a cluster", "A member ignores"),
		"dashboard": page("agent/ui/src/components/first_steps.tsx", "Join more nodes", "</Step>"),
		"doctor":    said("doctor"),
		"help":      said("help", "run"),
		"task":      said("config", "fields", "join"),
		"token":     said("token", "join"),
		"variables": func(n *node) string { // the first variable is for each host
			text := between(n.t, "packaging/environment", "To join", "Directories")
			return text + gossipSetting.FindString(text)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			hosttest.Run(t, func(network *hosttest.Network) {
				first, second := newNode(t, network.Add()), newNode(t, network.Add())
				for _, n := range []*node{first, second} {
					n.runPlain()
					n.awaitReady()
				}
				first.cli("config", "set", "gateway/routes/ping", "path=/ping,respond.body=pong")
				addresses := strings.NewReplacer("10.0.0.1", first.IP, "10.0.0.2", second.IP)
				before, after, _ := strings.Cut(addresses.Replace(text(first)), "agent token join")
				first.runPlain(gossipSetting.FindAllString(before, -1)...)
				first.await("/ping", "pong")
				if name == "token" { // it has advised to run it again
					after, _, _ = strings.Cut(text(first), "gvt1")
				}
				settings, token := joinSetting.FindAllString(after, -1), first.token()
				for i := range settings {
					settings[i] = shownToken.ReplaceAllString(settings[i], token)
				}
				second.runPlain(settings...)
				second.await("/ping", "pong")
				second.cli("config", "set", "gateway/routes/back", "path=/back,respond.body=back", "--wait", "all")
				first.await("/back", "back")
			})
		})
	}
}

func TestJoinWithAnotherHostsLoopbackNamesTheRemedy(t *testing.T) {
	t.Parallel()
	hosttest.Run(t, func(network *hosttest.Network) {
		first, second := newNode(t, network.Add()), newNode(t, network.Add())
		first.runPlain()
		first.awaitReady()
		token := first.token()
		for _, gossip := range []string{"127.0.0.1:7946", "0.0.0.0:7946", second.IP + ":7946"} {
			second.runPlain("--gossip "+gossip, "--join "+token)
			testutil.Eventually(t, "the node has named the remedy twice", func() bool {
				return strings.Count(second.agent.Log.String(), "restart that node with --gossip 0.0.0.0:7946") >= 2
			})
		}

		first.runPlain("--gossip 0.0.0.0:7946")
		first.awaitReady()
		file := second.dir + "/token"
		if err := os.WriteFile(file, []byte(first.token()), 0o600); err != nil {
			t.Fatal(err)
		}
		second.runPlain("--gossip 0.0.0.0:7946", "--join "+second.IP+":7946,"+first.IP+":7946", "--token-file "+file)
		second.awaitReady()
		if log := second.agent.Log.String(); strings.Contains(log, "restart that node") {
			t.Errorf("with another host among its seeds, the node said:\n%s", log)
		}
	})
}
