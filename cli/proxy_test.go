package cli

import (
	"bufio"
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"grapevine/cli/internal/command"
	"grapevine/cli/internal/nodecmd"
	"grapevine/gateway/spec"
	"grapevine/internal/testing/testutil"
)

// terminalCommand is a command that runs on a terminal.
type terminalCommand struct {
	t      *testing.T
	output *bufio.Reader
	stop   context.CancelFunc
	ended  chan int
}

func onTerminal(t *testing.T, line string) *terminalCommand {
	t.Helper()
	keyboard, terminal := openTerminal(t)
	ctx, stop := context.WithCancel(t.Context())
	c := &terminalCommand{t, bufio.NewReader(keyboard), stop, make(chan int, 1)}
	p := &command.Program{Stdin: terminal, Stdout: io.Discard, Stderr: terminal}
	go func() { c.ended <- runProgram(ctx, p, words(line)) }()
	return c
}

// await returns the next line that contains the given text.
func (c *terminalCommand) await(text string) string {
	c.t.Helper()
	for {
		line, err := c.output.ReadString('\n')
		if err != nil {
			c.t.Fatalf("%q is missing: %v", text, err)
		}
		if strings.Contains(line, text) {
			return strings.TrimSpace(line)
		}
	}
}

// get sends a GET request, and returns the body of the response.
func get(t *testing.T, url string) string {
	t.Helper()
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	response, err := client.Get(url)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	return string(body)
}

// agent proxy forwards all requests, including health probes, which the gateway normally answers itself. It writes no
// files.
func TestProxy(t *testing.T) {
	t.Chdir(t.TempDir())
	backend := func(name string) string {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			io.WriteString(w, name+" "+r.Host+" "+r.URL.Path)
		}))
		t.Cleanup(server.Close)
		return server.URL
	}
	one, two := backend("one"), backend("two")
	c := onTerminal(t, "proxy 127.0.0.1:0 "+one+" "+strings.TrimPrefix(two, "http://127.0.0.1"))
	said := c.await("") // this is the first line, because normal events are not logged
	url, _, _ := strings.Cut(said, " ")
	if want := url + " forwards to " + one + ", " + two; said != want {
		t.Errorf("printed %q, want %q", said, want)
	}
	host := strings.TrimPrefix(url, "http://")
	if first, second := get(t, url+"/health"), get(t, url+"/health"); min(first, second) != "one "+host+" /health" || max(first, second) != "two "+host+" /health" {
		t.Errorf("%q, %q", first, second)
	}
	c.stop()
	c.await("stopping when all requests are complete")
	if exit := <-c.ended; exit != 0 {
		t.Errorf("exit %d", exit)
	}
	if files, err := os.ReadDir("."); err != nil || len(files) > 0 {
		t.Errorf("files are left: %v, %v", files, err)
	}
}

func TestProxyKeepsPaths(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { io.WriteString(w, r.RequestURI) }))
	defer server.Close()
	c := onTerminal(t, "proxy 127.0.0.1:0 "+server.URL)
	url, _, _ := strings.Cut(c.await(""), " ")
	for _, path := range []string{"/bucket//key", "//a/./b/../c", "/../a", "/a%5Cb%0A", "/a/..%2Fb", "/a/..;/b"} {
		if got := get(t, url+path); got != path {
			t.Errorf("%s: the backend got %s", path, got)
		}
	}
	c.stop()
	<-c.ended
}

func TestProxyChangesHost(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { io.WriteString(w, r.Host) }))
	defer server.Close()
	c := onTerminal(t, "proxy 127.0.0.1:0 --change-host "+server.URL)
	url, _, _ := strings.Cut(c.await("forwards to"), " ")
	if host := get(t, url); "http://"+host != server.URL {
		t.Errorf("the backend got the host %s, want that of %s", host, server.URL)
	}
	c.stop()
	<-c.ended
}

func TestProxyToSocket(t *testing.T) {
	testutil.NeedsLinux(t, "backends on unix sockets")
	path := t.TempDir() + "/s"
	if got := nodecmd.CheckBackend(t.Context(), spec.Address("unix://"+path)); !strings.Contains(got, "accepts no connections") {
		t.Errorf("before the service runs: %q", got)
	}
	l, err := net.Listen("unix", path)
	if err != nil {
		t.Fatal(err)
	}
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { io.WriteString(w, r.Host) })}
	go server.Serve(l)
	defer server.Close()
	c := onTerminal(t, "proxy 127.0.0.1:0 --change-host unix://"+path)
	url, _, _ := strings.Cut(c.await("forwards to"), " ")
	if host := get(t, url); host != "localhost" {
		t.Errorf("the backend got the host %s, want localhost", host)
	}
	c.stop()
	<-c.ended
}

func TestProxySaysWhatIsWrong(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	taken := l.Addr().String()
	for line, want := range map[string]string{
		"proxy":                            "proxy: ADDRESS is missing",
		"proxy :8080":                      "proxy: BACKEND is missing",
		"proxy 8080 :1":                    `ADDRESS "8080": has no port: write :8080 or 127.0.0.1:8080`,
		"proxy :8080 24101":                `BACKEND "24101": is only a port: write :24101`,
		"proxy :8080 http://a.test/x":      `BACKEND "http://a.test/x": must not have a path`,
		"proxy :8080 /run/a.sock":          "for a unix socket, write unix:///run/a.sock",
		"proxy :0 :1 --https :0":           "--https needs a certificate: add --cert",
		"proxy :0 a:1 b:1 --change-host":   "--change-host needs backends with the same host",
		"proxy " + taken + " :1":           `http listener "` + taken + `": address already in use; choose another` + "\n",
		"proxy 127.0.0.1:0 :1 --cert none": `--cert "none": needs --https`,
	} {
		if r := call("", words(line)...); r.exit == 0 || !strings.Contains(r.stderr, want) {
			t.Errorf("agent %s: exit %d\n%swant %s", line, r.exit, r.stderr, want)
		}
	}
}

// agent proxy prints a message at the start for each backend that isn't running yet.
func TestProxyNamesBackendsThatAreDown(t *testing.T) {
	c := onTerminal(t, "proxy 127.0.0.1:0 :1")
	c.await("http://127.0.0.1:1 accepts no connections (connection refused): start the service; until then, clients get status 503")
	c.stop()
	if exit := <-c.ended; exit != 0 {
		t.Errorf("exit %d", exit)
	}
}
