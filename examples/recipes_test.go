package examples

import (
	"fmt"
	"maps"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"grapevine/agent/acme/acmetest"
	"grapevine/gateway/auth/login/logintest"
	"grapevine/internal/testing/testutil"
)

const recipes = guides + "recipes.md"

var configWrite = regexp.MustCompile(`(?m)^\$ agent config set .*`)

// The commands of each recipe print what the page shows. Each has its own laptop, because a reader tries only one.
func TestRecipes(t *testing.T) {
	testutil.Slow(t)
	for _, recipe := range strings.Split(read(t, recipes), "\n## ")[1:] {
		title, _, _ := strings.Cut(recipe, "\n")
		t.Run(title, func(t *testing.T) {
			if !strings.Contains(recipe, "acme:\n") { // acmetest sets environment variables
				t.Parallel()
			}
			if !yamlFile.MatchString(recipe) || len(stepsOf(recipe)) == 0 {
				t.Fatal("a recipe needs a file and commands")
			}
			l := newLaptop(t, recipe)
			maps.Copy(l.ports, names(t, "9443", "9500"))
			if strings.Contains(recipe, "login:") {
				recipe = l.withLoginProvider(recipe)
			}
			// A reader waits a moment for the node, whose API may open later than its proxy.
			recipe = strings.ReplaceAll(recipe, ":9500 &\n", ":9500 &\n$ agent routes list --addr 127.0.0.1:9500\n")
			// Neither its file nor its writes have a finding.
			recipe = strings.ReplaceAll(recipe, "$ agent routes list --addr 127.0.0.1:9500\n", "$ agent routes list --addr 127.0.0.1:9500\n$ agent routes lint --addr 127.0.0.1:9500 >findings && cat findings && ! grep -q gateway/ findings\n")
			recipe = configWrite.ReplaceAllString(recipe, "$0 2>notices && cat notices && ! grep -qE '^(notice|warning)' notices")
			recipe = l.ports.taken(recipe)
			for _, file := range yamlFile.FindAllString(recipe, -1) {
				if strings.Contains(file, "acme:") {
					recipe = strings.Replace(recipe, file, l.withLocalAuthority(file), 1)
				}
			}
			l.shell("CLIENT_SECRET=" + logintest.ClientSecret).play(recipe)
		})
	}
}

// withLoginProvider replaces https://id.example.com with a local provider, and the reader's browser with curl.
func (l *laptop) withLoginProvider(recipe string) string {
	server := httptest.NewUnstartedServer(nil)
	provider := logintest.New(l.t, "http://"+server.Listener.Addr().String())
	provider.SetUser(map[string]any{"sub": "user-1", "groups": []string{"staff"}})
	server.Config.Handler = provider
	server.Start()
	l.t.Cleanup(server.Close)
	recipe = l.replace(recipe, "authority: https://id.example.com", "authority: "+server.URL+"\n        requireHttpsMetadata: false")
	return l.replace(recipe, "Open <http://localhost:9000/wiki/> in a browser", "```console\n"+
		`$ curl -L -b cookies -c cookies -H 'Accept: text/html' localhost:9000/wiki/
{"address":"127.0.0.1:5010",...,"X-User-Id":["user-1"]...}
$ curl -b cookies localhost:9000/reports/
{"address":"127.0.0.1:5011",...,"X-User-Id":["user-1"]...}
`+"```\n")
}

// withLocalAuthority replaces Let's Encrypt in a file with a local ACME server, and makes curl send all requests for
// port 443 to the recipe's node.
func (l *laptop) withLocalAuthority(file string) string {
	httpPort, _ := strconv.Atoi(l.ports["9000"])
	tlsPort, _ := strconv.Atoi(l.ports["9443"])
	server := acmetest.Start(l.t, acmetest.Options{HTTPPort: httpPort, TLSPort: tlsPort})
	curlrc := filepath.Join(l.dir, ".curlrc")
	settings := fmt.Sprintf("insecure\nnoproxy = \"*\"\nconnect-to = \":443:127.0.0.1:%d\"\n", tlsPort)
	must(l.t, os.WriteFile(curlrc, []byte(read(l.t, curlrc)+settings), 0o600))
	return l.replace(file, "config:\n  acme:\n", fmt.Sprintf(`secrets:
  authority: %q
config:
  acme:
    directory: %s
    ca: secret:authority
    checkHosts: {resolver: %q, httpPort: %d, tlsPort: %d, allowLocal: true}
`, server.CA, server.Directory, server.Resolver, httpPort, tlsPort))
}

// replace ends the test if the text has changed so that a stand-in would no longer be used.
func (l *laptop) replace(text, old, standIn string) string {
	if strings.Count(text, old) != 1 {
		l.t.Fatalf("the recipe must contain %q once", old)
	}
	return strings.Replace(text, old, standIn, 1)
}

var pastedBlock = regexp.MustCompile("(?ms)^```sh\n(export PATH=.*?)^```")

// The README's commands work when they are pasted as one block, so that none of them is repeated or delayed.
func TestREADME(t *testing.T) {
	t.Parallel()
	block := pastedBlock.FindStringSubmatch(read(t, "../README.md"))
	if block == nil {
		t.Fatal("the README has no block of commands")
	}
	l := newLaptop(t, "$ curl")
	output, succeeded := l.shell().run("(set -e\n" + l.ports.taken(block[1]) + "wait)")
	if !succeeded || !strings.Contains(output, `"target":"/shop/cart"`) || !strings.Contains(output, `"target":"/stock/7"`) || !strings.Contains(output, "deploy") {
		t.Errorf("the commands print\n%s", output)
	}
	if regexp.MustCompile(`(?i)notice|warn`).MatchString(output) {
		t.Errorf("the commands print a warning:\n%s", output)
	}
}
