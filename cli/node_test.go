package cli

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/user"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"grapevine/agent"
)

// node is a real agent without a data directory.
type node struct {
	t       *testing.T
	address string
	gateway string // the URL of its routes
}

func startNode(t *testing.T, files ...string) *node {
	t.Helper()
	return startNodeWith(t, agent.Config{ConfigFiles: files})
}

func startNodeWith(t *testing.T, c agent.Config) *node {
	t.Helper()
	dir, err := os.MkdirTemp("", "gv") // the path of a socket must be short
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	socket := filepath.Join(dir, "agent.sock")
	c.Dev, c.Socket = true, socket
	c.Node, c.Version = "test", "0.0.1"
	c.HTTP, c.Admin = "127.0.0.1:0", "127.0.0.1:0"
	a := agent.New(c, io.Discard)
	if err := a.Open(t.Context()); err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- a.Run(ctx) }()
	t.Cleanup(func() {
		stop()
		if err := <-ended; err != nil {
			t.Errorf("the agent returned %v", err)
		}
	})
	return &node{t, "unix://" + socket, "http://" + a.Addresses()["http"]}
}

// result is the result of a command.
type result struct {
	exit           int
	stdout, stderr string
}

// call runs a command line. Words with spaces are in single quotes.
func (n *node) call(line string) result {
	n.t.Helper()
	return n.callWith("", line)
}

func (n *node) callWith(stdin, line string) result {
	n.t.Helper()
	return call(stdin, append(words(line), "--addr", n.address)...)
}

func call(stdin string, args ...string) result {
	var stdout, stderr bytes.Buffer
	exit := Main(args, strings.NewReader(stdin), &stdout, &stderr)
	return result{exit, stdout.String(), stderr.String()}
}

func words(line string) []string {
	var all []string
	for i, part := range strings.Split(line, "'") {
		if i%2 == 1 {
			all = append(all, part)
			continue
		}
		all = append(all, strings.Fields(part)...)
	}
	return all
}

// must runs a command, and fails the test if the command fails.
func (n *node) must(line string) result {
	n.t.Helper()
	r := n.call(line)
	if r.exit != 0 {
		n.t.Fatalf("%s: exit %d\n%s%s", line, r.exit, r.stdout, r.stderr)
	}
	return r
}

// steady replaces output that differs from run to run: times, ages, users, paths.
func steady(text string) string {
	// A user can have any name, such as "test", so it is replaced only where an author is expected.
	author := `uid:\d+`
	if me, err := user.Current(); err == nil {
		author += "|" + regexp.QuoteMeta(me.Username)
	}
	for _, r := range []struct{ pattern, name string }{
		{`\d{4}-\d\d-\d\dT[0-9:.]+(Z|[+-]\d\d:\d\d)`, "TIME"},
		{`\b\d+ ms\b`, "N ms"},
		{`\b\ds\b`, "0s"}, // ages vary on a busy machine
		{`"ms": ?\d+`, `"ms": N`},
		{`unix:///\S+/agent\.sock`, "SOCKET"},
		{`/\S+/agent\.sock`, "SOCKET"},
		{`127\.0\.0\.1:\d+`, "ADDRESS"},
		{`(\bby\W+|\b0s +)(` + author + `)\b`, "${1}USER"},
		{`BY +VALUE`, "BY    VALUE"},
		{`USER   +`, "USER  "},
	} {
		text = regexp.MustCompile(r.pattern).ReplaceAllString(text, r.name)
	}
	return text
}

func (r result) check(t *testing.T, line string, exit int, stdout, stderr string) {
	t.Helper()
	if r.exit != exit || steady(r.stdout) != stdout || steady(r.stderr) != stderr {
		t.Errorf("%s\nexit %d, want %d\nstdout:\n%swant:\n%s\nstderr:\n%swant:\n%s",
			line, r.exit, exit, steady(r.stdout), stdout, steady(r.stderr), stderr)
	}
}

// answering starts a server that sends the same response to every request, and returns its address.
func answering(t *testing.T, status int, contentType, body string) string {
	t.Helper()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", contentType)
		w.WriteHeader(status)
		io.WriteString(w, body)
	}))
	t.Cleanup(server.Close)
	return server.URL
}
