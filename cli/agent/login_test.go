//go:build linux && !race

// The race detector would check nothing here, because the gateway runs in other processes.

package main

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"grapevine/gateway/auth/keyset/oidctest"
	"grapevine/internal/testing/glewlwydtest"
	"grapevine/internal/testing/npm"
	"grapevine/internal/testing/testutil"
)

// Users log in with Chromium at real providers, through a cluster of three nodes. The settings are those of
// docs/guides/providers.md. testdata/browser/login.ts has the steps.
func TestLoginAtRealProviders(t *testing.T) {
	t.Parallel()
	chromium := npm.Chromium(t)
	script := filepath.Join(npm.Compile(t, "browser", os.DirFS("testdata/browser")), "built/login.js")
	for name, start := range map[string]func(*testing.T, recipe) loginProvider{"oidc-provider": startOIDCProvider, "Glewlwyd": startGlewlwyd} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			site, front := httptest.NewUnstartedServer(nil), httptest.NewUnstartedServer(nil)
			t.Cleanup(site.Close)
			t.Cleanup(front.Close)
			r := readRecipe(t, name, front.Listener.Addr().String(), site.Listener.Addr().String())
			l := &loginTest{t: t, provider: start(t, r)}
			l.tokens = newTokenLog(t, l.provider)
			front.Config.Handler = l.tokens
			front.Start()
			l.nodes = startCluster(t, 3)
			site.Config.Handler = roundRobin(l.nodes)
			site.Start()
			l.configure(r)
			l.browse(script, "CHROMIUM="+chromium, "HTTP_PORT="+portOf(site.Listener.Addr().String()), "PROVIDER="+name, "PASSWORD="+glewlwydtest.Password)
		})
	}
}

// loginProvider is a running provider.
type loginProvider interface {
	http.Handler
	Lock(user string)
	SetTokenLife(time.Duration)
}

func startOIDCProvider(t *testing.T, r recipe) loginProvider {
	return oidctest.StartLogins(t, r.provider, r.blocks[0])
}

func startGlewlwyd(t *testing.T, r recipe) loginProvider {
	s := glewlwydtest.Start(t, r.provider)
	s.AddPlugin(r.blocks[0])
	s.AddClient(r.blocks[1])
	for _, user := range []string{"ann", "bob", "cem", "dan", "eva"} {
		s.AddUser(user)
	}
	return s
}

// recipe is a section of docs/guides/providers.md, with the addresses of a test.
type recipe struct {
	provider string   // its URL
	blocks   []string // the provider's settings, and last the gateway's
}

var settingsBlock = regexp.MustCompile("(?ms)^```(?:json|yaml)\n(.*?)^```")

// readRecipe returns the section with a title. provider and site are host:port.
func readRecipe(t *testing.T, title, provider, site string) recipe {
	t.Helper()
	page, err := os.ReadFile("../../docs/guides/providers.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(page), "\n## "+title+"\n")
	section, _, _ = strings.Cut(section, "\n## ")
	r := recipe{provider: "http://" + provider}
	// For the browser, the provider is another site, as in production. Only browsers resolve names below localhost.
	const backChannel = "/.login/main/backchannel-logout"
	section = strings.NewReplacer(
		"\n    login:\n", "\n    requireHttpsMetadata: false\n    login:\n",
		"https://id.example.com", r.provider,
		"https://shop.example.com"+backChannel, "http://"+site+backChannel,
		"https://shop.example.com", "http://shop.localhost:"+portOf(site),
	).Replace(section)
	for _, block := range settingsBlock.FindAllStringSubmatch(section, -1) {
		r.blocks = append(r.blocks, block[1])
	}
	if len(r.blocks) < 2 {
		t.Fatalf("the how-to has no settings for %s", title)
	}
	return r
}

// loginTest is a cluster and its provider.
type loginTest struct {
	t        *testing.T
	nodes    []*clusterNode
	provider loginProvider
	tokens   *tokenLog
}

// configure applies a recipe, and adds a shop whose pages below /account need a login.
func (l *loginTest) configure(r recipe) {
	backend := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "text/html")
		fmt.Fprintf(w, `<!DOCTYPE html><link rel="icon" href="data:,"><h1 id="user">%s</h1><a href="/.login/main/logout">Log out</a>`, r.Header.Get("X-User-Email"))
	}))
	l.t.Cleanup(backend.Close)
	for _, setting := range [][2]string{
		{"secrets/login", "CLIENT_SECRET"},
		{"config/auth", r.blocks[len(r.blocks)-1]},
		{"config/identity", `{"headers":{"X-User-Email":"email"}}`},
		{"routes/home", `{"path":"/","respond":{"body":"<!DOCTYPE html><h1 id=home>Shop</h1>","contentType":"text/html"}}`},
		{"routes/account", `{"path":"/account/{**rest}","backends":["` + backend.URL + `"],"auth":{"login":true}}`},
	} {
		if exit, stdout, stderr := runCLI(l.t, setting[1], "--addr", "unix://"+l.nodes[0].socket, "config", "set", "gateway/"+setting[0], "-"); exit != 0 {
			l.t.Fatalf("%s: %s%s", setting[0], stdout, stderr)
		}
	}
	l.nodes[0].must("PUT", "/v1/kv/gateway/routes/last?wait=all", `{"path":"/last","respond":{}}`)
}

// browse runs the browser's script, and does what it asks for. The script writes a line for each request to file
// descriptor 3, and reads a line of JSON from its standard input.
func (l *loginTest) browse(script string, env ...string) {
	requests, theirs, err := os.Pipe()
	if err != nil {
		l.t.Fatal(err)
	}
	defer requests.Close()
	node, output := exec.CommandContext(l.t.Context(), testutil.Tool(l.t, "node"), script), l.t.Output()
	node.Env, node.Stdout, node.Stderr, node.ExtraFiles = append(os.Environ(), env...), output, output, []*os.File{theirs}
	node.Cancel = func() error { return node.Process.Signal(os.Interrupt) } // so that it ends the browser
	answers, err := node.StdinPipe()
	if err == nil {
		err = node.Start()
	}
	theirs.Close()
	if err != nil {
		l.t.Fatal(err)
	}
	l.t.Cleanup(func() { node.Wait() }) // after a fatal error, it must not write to the ended test
	l.serve(requests, answers)
	if err := node.Wait(); err != nil {
		l.t.Error(err)
	}
}

func (l *loginTest) serve(requests io.Reader, answers io.Writer) {
	for lines := bufio.NewScanner(requests); lines.Scan(); {
		var answer any
		switch command, user, _ := strings.Cut(lines.Text(), " "); command {
		case "shorten-tokens":
			l.provider.SetTokenLife(3 * time.Second)
		case "lock":
			l.provider.Lock(user)
		case "tokens":
			answer = l.tokens.of(user)
		case "revoke":
			if exit, stdout, stderr := l.nodes[1].cli("sessions", "revoke", "--subject", l.tokens.of(user).Subject); exit != 0 {
				l.t.Errorf("agent sessions revoke: %s%s", stdout, stderr)
			}
		default:
			l.t.Fatalf("unknown request %q", lines.Text())
		}
		if err := json.NewEncoder(answers).Encode(answer); err != nil {
			l.t.Fatal(err)
		}
	}
}
