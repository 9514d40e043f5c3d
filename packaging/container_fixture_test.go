//go:build linux

package packaging

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"grapevine/agent/membership"
	"grapevine/internal/testing/kubetest"
	"grapevine/internal/testing/programs"
	"grapevine/internal/testing/servertest"
	"grapevine/internal/testing/testutil"
)

func TestMain(m *testing.M) {
	defer programs.Remove()
	m.Run()
}

// inNamespace is kubetest.InNamespace for tests that start containers, and need the given programs.
func inNamespace(t *testing.T, tools ...string) bool {
	t.Helper()
	for _, tool := range tools {
		testutil.Tool(t, tool)
	}
	t.Parallel()
	if !kubetest.InNamespace(t) {
		return false
	}
	if out, err := exec.Command(testutil.Tool(t, "unshare"), "--mount", "--uts", "mount", "--bind", t.TempDir(), t.TempDir()).CombinedOutput(); err != nil {
		testutil.Missing(t, "directories can't be mounted in a namespace: %v: %s", err, out)
	}
	return true
}

// container stands in for a container of the image. The agent runs in an empty root directory, with the image's variables,
// its own hostname and the given mounts. All containers share one network, so each listens on its own address.
type container struct {
	name, ip  string
	args, env []string
	mounts    map[string]string // from a path in the container to a directory outside; must include /data
	readOnly  []string          // paths in mounts
	stop      func()
}

// start starts the container, which resolves only the names in hosts, a text in the format of /etc/hosts.
func (c *container) start(t *testing.T, hosts string) {
	t.Helper()
	root := directory(t, map[string]string{"etc/hosts": hosts, "usr/bin/agent": ""})
	script := fmt.Sprintf("hostname %s\nmount --bind %q %q\n", c.name, programs.Path(t, "agent"), root+"/usr/bin/agent")
	for inside, outside := range c.mounts {
		mode := "rw"
		if slices.Contains(c.readOnly, inside) {
			mode = "ro"
		}
		script += fmt.Sprintf("mkdir -p %q\nmount --bind -o %s %q %[1]q\n", root+inside, mode, outside)
	}
	image := regexp.MustCompile(`(?m)^ENV (.*)$`).FindStringSubmatch(dockerfile(t))[1]
	own := []string{"AGENT_GOSSIP=" + c.ip + ":7946", "AGENT_HTTP=" + c.ip + ":8080", "AGENT_ADMIN=127.0.0.1:0"}
	args := slices.Concat([]string{"--mount", "--uts", "sh", "-ec", script + `exec env -i "$@"`, "sh"},
		strings.Fields(image), c.env, own, []string{"unshare", "--root", root, "/usr/bin/agent"}, c.args)
	c.stop = servertest.Start(t, func(output *testutil.Log) bool { return output.Count("agent is up") > 0 }, "unshare", args...)
}

// agent runs a command against the container's node.
func (c *container) agent(t *testing.T, args ...string) (string, error) {
	out, err := exec.Command(programs.Path(t, "agent"), append([]string{"--addr", "unix://" + c.mounts["/data"] + "/agent.sock"}, args...)...).Output()
	return string(out), err
}

// awaitMembers waits until the node's live members are want, such as "a:voter b:edge".
func (c *container) awaitMembers(t *testing.T, want string) {
	t.Helper()
	testutil.Eventually(t, c.name+" to list "+want, func() bool {
		out, _ := c.agent(t, "members", "-o", "json")
		var members []membership.Member
		json.Unmarshal([]byte(out), &members) // an error leaves the list empty
		var got []string
		for _, m := range members {
			if m.Status == membership.StatusAlive {
				got = append(got, m.Node+":"+m.Role)
			}
		}
		slices.Sort(got)
		return strings.Join(got, " ") == want
	})
}

func dockerfile(t *testing.T) string {
	t.Helper()
	text, err := os.ReadFile("../Dockerfile")
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// directory returns a new directory with the given files.
func directory(t *testing.T, files map[string]string) string {
	t.Helper()
	dir := t.TempDir()
	for name, text := range files {
		path := filepath.Join(dir, name)
		os.MkdirAll(filepath.Dir(path), 0o700) // WriteFile reports a failure
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func decode[T any](t *testing.T, text string) (value T) {
	t.Helper()
	if err := json.Unmarshal([]byte(text), &value); err != nil {
		t.Fatalf("%v: %s", err, text)
	}
	return value
}
