//go:build linux

package hosts

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"grapevine/internal/testing/hosttest"
	"grapevine/internal/testing/programs"
	"grapevine/internal/testing/testutil"
)

// site is the set-up that the README and the checklist advise. It serves an imported nginx site at /, and the announced
// service stock.
type site struct {
	*floating
	network *hosttest.Network
	nodes   []*node            // the members; the first has founded the cluster
	former  *node              // has left
	flags   map[*node][]string // with which each node starts
	// office is a host without a node. It has the operator's shell, and the backends that don't announce themselves.
	office  *hosttest.Host
	dir     string // the shell's working directory
	stock   map[*node]*process
	shop    *process
	traffic *traffic
}

const nginxSite = `
upstream pages {
    server %s:3000;
}
server {
    listen 80;
    location / {
        proxy_pass http://pages;
    }
}
`

func startSite(t *testing.T, network *hosttest.Network) *site {
	s := &site{
		floating: newFloating(t), network: network, flags: map[*node][]string{},
		office: network.Add(), dir: t.TempDir(), stock: map[*node]*process{}, traffic: &traffic{t: t},
	}
	for range 3 {
		s.addHost()
	}
	founder := s.nodes[0]
	founder.awaitOutput("3 voters:", "status")
	s.shellOn(founder, "agent tls ca --pem >ca.pem && agent token create operator --role admin >operator.token")

	s.startBackend("pages", "3000")
	writeFile(t, s.dir+"/nginx.conf", fmt.Sprintf(nginxSite, s.office.IP), 0o600)
	s.shell("agent config import --from nginx nginx.conf >site.yaml")
	testutil.Contains(t, s.shell("agent config apply -f site.yaml --wait all"), "readiness at /ready", "keepalived")

	writeFile(t, s.dir+"/stock.token", stockToken, 0o600)
	for _, n := range s.nodes[1:] {
		s.stock[n] = s.announceStock(n, "stock 1", "9003")
	}
	for _, line := range adviceOfChecklist(t) {
		if line.follow != nil {
			line.follow(s)
		}
	}
	return s
}

// addHost starts a node and keepalived on a new host. It joins the other nodes, if there are any.
func (s *site) addHost() *node {
	n := newNode(s.t, s.network.Add())
	n.port = "80"
	for _, line := range checklist {
		if line.flags != nil {
			s.flags[n] = append(s.flags[n], line.flags(n)...)
		}
	}
	if len(s.nodes) > 0 {
		s.flags[n] = append(s.flags[n], "--join", s.nodes[0].token())
	}
	s.nodes = append(s.nodes, n)
	s.boot(n)
	n.agent.Await(s.t, n.name()+" is ready", func() bool { return probe(n) == http.StatusOK })
	return n
}

func (s *site) boot(n *node) {
	n.launch(s.supervised(programs.Path(s.t, "agent")), s.flags[n]...)
	s.add(n)
}

// probe returns the status of a node's readiness on its private listener, or 0.
func probe(n *node) int {
	status, _ := fetch("http://" + n.IP + ":9000/health/ready")
	return status
}

// startBackend starts a service in the office, and waits until it answers.
func (s *site) startBackend(name, port string) *process {
	p := start(s.t, s.office, service(name, ":"+port)...)
	p.Await(s.t, name+" answers", func() bool {
		_, body := fetch("http://" + s.office.IP + ":" + port)
		return body == name
	})
	return p
}

// announceStock starts an instance, and waits until all nodes know it.
func (s *site) announceStock(n *node, name, port string) *process {
	command := s.readme("agent announce ",
		"--port 9003", "--token-file stock.token --port "+port,
		"bin/echo :9003 &", fmt.Sprintf("%s serve '%s' :%s", s.absolute(os.Args[0]), name, port))
	p := start(s.t, n.Host, s.shellCommand("exec "+command, socketOf(n))...)
	for _, each := range s.nodes {
		each.awaitOutput(n.IP+":"+port, "instances", "list")
	}
	return p
}

func (s *site) absolute(path string) string {
	path, err := filepath.Abs(path)
	if err != nil {
		s.t.Fatal(err)
	}
	return path
}

// readme returns the README's line with a beginning. It replaces parts, which are given as pairs of old and new.
func (s *site) readme(beginning string, replacements ...string) string {
	s.t.Helper()
	for line := range strings.Lines(readFile(s.t, "README.md")) {
		line = strings.TrimSpace(line)
		if !strings.HasPrefix(line, beginning) {
			continue
		}
		for i := 0; i < len(replacements); i += 2 {
			testutil.Contains(s.t, line, replacements[i])
		}
		return strings.TrimSuffix(strings.NewReplacer(replacements...).Replace(line), " &&")
	}
	s.t.Fatalf("no line of the README begins with %q", beginning)
	return ""
}

// shell runs commands in the office, which reaches the API of the second node. They must succeed.
func (s *site) shell(script string) string {
	s.t.Helper()
	return s.output(s.office, s.shellCommand(script, "AGENT_ADDR=https://"+s.nodes[1].IP+":8500", "AGENT_CA_FILE=ca.pem", "AGENT_API_TOKEN_FILE=operator.token"))
}

// shellOn is like shell, on a node's own host.
func (s *site) shellOn(n *node, script string) string {
	s.t.Helper()
	return s.output(n.Host, s.shellCommand(script, socketOf(n)))
}

func socketOf(n *node) string { return "AGENT_ADDR=unix://" + n.dir + "/agent.sock" }

func (s *site) shellCommand(script string, variables ...string) []string {
	command := append([]string{"env", "PATH=" + programs.Folder(s.t, "agent") + ":" + os.Getenv("PATH")}, variables...)
	return append(command, "sh", "-c", `cd "$0" && `+script, s.dir)
}

func (s *site) output(h *hosttest.Host, command []string) string {
	s.t.Helper()
	output, err := h.Command(command[0], command[1:]...).CombinedOutput()
	if err != nil {
		s.t.Fatalf("%q on %s: %v: %s", command, h.IP, err, output)
	}
	return string(output)
}
