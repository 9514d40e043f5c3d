//go:build linux

package hosts

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"grapevine/internal/testing/hosttest"
	"grapevine/internal/testing/programs"
	"grapevine/internal/testing/testutil"
)

// office is a host without a node, whose user has only the address of one.
type office struct {
	t       *testing.T
	host    *hosttest.Host
	dir     string
	exports []string
}

func (o *office) command(line string) []string {
	command := append([]string{"env", "PATH=" + programs.Folder(o.t, "agent") + ":" + os.Getenv("PATH")}, o.exports...)
	return append(command, "sh", "-c", `cd "$0" && exec `+line, o.dir)
}

// run runs a line, and returns its output and whether it has succeeded.
func (o *office) run(line string) (string, bool) {
	command := o.command(line)
	output, err := o.host.Command(command[0], command[1:]...).CombinedOutput()
	return string(output), err == nil
}

func (o *office) succeeds(line string) string {
	o.t.Helper()
	output, succeeded := o.run(line)
	if !succeeded {
		o.t.Fatalf("%s has failed: %s", line, output)
	}
	return output
}

func (o *office) advises(line string, advice ...string) string {
	o.t.Helper()
	output, succeeded := o.run(line)
	if succeeded {
		o.t.Fatalf("%s has succeeded, want the advice %q", line, advice)
	}
	testutil.Contains(o.t, output, advice...)
	return output
}

// examples returns the examples in the help of a command.
func (o *office) examples(command string) (lines []string) {
	_, section, _ := strings.Cut(o.succeeds("agent "+command+" --help"), "\nexamples:\n")
	section, _, _ = strings.Cut(section, "\n\n")
	for line := range strings.Lines(section) {
		lines = append(lines, strings.TrimSpace(line))
	}
	return lines
}

func (o *office) save(name, text string) { writeFile(o.t, filepath.Join(o.dir, name), text, 0o700) }

// Each example works at once, or after the step that its error advises.
func TestExamplesOfTheHelpOnAHostWithoutANode(t *testing.T) {
	t.Parallel()
	hosttest.Run(t, func(network *hosttest.Network) {
		n := newNode(t, network.Add()).run("--admin", ":8500")
		o := &office{t: t, host: network.Add(), dir: t.TempDir(), exports: []string{"AGENT_ADDR=" + n.IP + ":8500"}}
		o.connect(n)
		o.followConfig()
		o.followToken()
		o.followSnapshot()
		o.followAnnounce(n)
	})
}

// printed returns the standard output of a command on a node.
func (n *node) printed(args ...string) string {
	command := n.command(args...)
	output, err := n.Command(command[0], command[1:]...).Output()
	if err != nil {
		n.t.Fatalf("%q: %v", args, err)
	}
	return string(output)
}

func (o *office) connect(n *node) {
	o.advises("agent token list", "--addr https://"+n.IP)
	o.advises("agent token list --addr https://"+n.IP+":8500", "--ca-file", "agent tls ca --pem")
	o.save("ca.pem", n.printed("tls", "ca", "--pem"))
	o.exports = append(o.exports, "AGENT_CA_FILE=ca.pem")
	o.advises("agent token list", "--api-token-file", "agent token create")
	o.save("admin.token", n.printed("token", "create", "admin", "--role", "admin"))
	o.exports = append(o.exports, "AGENT_API_TOKEN_FILE=admin.token")
	o.advises("agent token list --addr "+n.IP+":"+n.port, "--addr http://"+n.IP)
}

func (o *office) followConfig() {
	examples := o.examples("config")
	o.advises(examples[0], "agent config list")
	for _, line := range examples[1:] {
		o.succeeds(line)
	}
}

func (o *office) followToken() {
	for _, line := range o.examples("token") {
		if strings.Contains(line, "revoke") {
			o.advises(line, "agent token list")
			line = "agent token revoke monitoring"
		}
		o.succeeds(line)
	}
}

func (o *office) followSnapshot() {
	testutil.Tool(o.t, "openssl")
	examples := o.examples("snapshot")
	_, key, _ := strings.Cut(o.advises(examples[0], "openssl "), "openssl ")
	o.succeeds("openssl " + key)
	for _, line := range examples {
		o.succeeds(line)
	}
}

func (o *office) followAnnounce(n *node) {
	program, err := filepath.Abs(os.Args[0])
	if err != nil {
		o.t.Fatal(err)
	}
	o.save("server", fmt.Sprintf("#!/bin/sh\nexec '%s' serve shop :${PORT:-3000}\n", program))
	o.advises("agent token create shop --role announce --host shop.example.com", "create the token without them", "The first grant ends")
	o.succeeds("agent token create shop --role announce >shop.token")
	examples := o.examples("announce")
	withPort, withTunnel := examples[0], examples[1]
	const asAnnouncer = "env AGENT_API_TOKEN_FILE=shop.token "

	o.advises(asAnnouncer+withPort, "--address", "--tunnel")
	withAddress := strings.Replace(withPort, "--port 3000", "--address http://"+o.host.IP+":3000", 1)
	service := start(o.t, o.host, o.command(asAnnouncer+withAddress)...)
	service.Await(o.t, "the service is served", func() bool { return n.get("/shop/cart") == "shop" })
	service.stop()

	o.advises(asAnnouncer+withTunnel, "a grant that lists them in hosts")
	hash := sha256.Sum256([]byte(strings.TrimSpace(o.succeeds("cat shop.token"))))
	o.succeeds(fmt.Sprintf(`agent config set gateway/config/announce '{"grants":[{"token":"%x","hosts":["shop.example.com"]}]}'`, hash))
	start(o.t, o.host, o.command(asAnnouncer+withTunnel)...).Log.Await(o.t, "msg=announced")

	start(o.t, o.host, o.command(asAnnouncer+examples[2])...).Log.Await(o.t, "run the command on that host")
}
