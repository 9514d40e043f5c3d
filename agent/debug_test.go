package agent_test

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"grapevine/agent/debugbundle"
	"grapevine/gateway/certs/certstest"
	"grapevine/internal/testing/testutil"
)

// Each planted secret begins with "hush". It is short and looks like a word, so that no heuristic finds it.
const plantedFile = `
secrets:
  local: hush-file
routes:
  static:
    path: /hook/${HOOK}
    respond: {body: hush-static, headers: {X-Key: '${VALUE}'}}
config:
  logging: {level: debug}
`

func TestDebugBundleHasNoSecrets(t *testing.T) {
	t.Setenv("HOOK", "hush-hook")
	t.Setenv("VALUE", "hush-variable")
	t.Setenv("DNS_TOKEN", "hush-env")
	c := config(t)
	c.ConfigFiles = []string{file(t, "gateway.yaml", plantedFile)}
	n := start(t, c)
	secrets := append(plantInStore(t, n), "hush")
	secrets = append(secrets, generatedSecrets(t, n, c.DataDir)...)
	plantInRequests(t, n)
	write(t, c.ConfigFiles[0], "routes:\n  x: {hush-field: 1, path: hush-path, backends: ['http://me:hush-password@h']}")
	if n.Reload() == nil {
		t.Fatal("the invalid file was accepted")
	}
	testutil.Contains(t, n.log.String(), "hush-message", "hush-path")

	files, err := debugbundle.Read(strings.NewReader(n.get("socket", "/v1/debug/bundle?cpu=10ms").body))
	if err != nil {
		t.Fatal(err)
	}
	for name, data := range files {
		if profile, err := gzip.NewReader(bytes.NewReader(data)); err == nil {
			if data, err = io.ReadAll(profile); err != nil {
				t.Fatal(err)
			}
		}
		for _, secret := range secrets {
			if at := bytes.Index(data, []byte(secret)); at >= 0 {
				t.Errorf("%s contains %q: %q", name, secret, data[max(0, at-100):min(len(data), at+50)])
			}
		}
	}
	for name, want := range map[string]string{
		"config/store.json": `"timeout": "7s"`, "config/files.json": "/hook/${HOOK}", "status.json": "gateway.yaml:2:", "routes.json": "/shop/{**rest}",
		"clusters.json": "http://127.0.0.1:", "history.json": "gateway/routes/shop", "log.jsonl": "audit: changed", "members.json": `"node": "test"`,
		"metrics.txt": "grapevine_kv_keys", "profiles/goroutines.txt": "grapevine/agent", "runtime.json": "gomaxprocs",
	} {
		testutil.Contains(t, string(files[name]), want)
	}
}

// plantInStore writes secrets to keys of all kinds. It returns those that can't begin with "hush".
func plantInStore(t *testing.T, n *node) []string {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if conn, _, err := http.NewResponseController(w).Hijack(); err == nil {
			io.WriteString(conn, "HTTP/1.1 200 OK\r\nSet-Cookie hush-response\r\n\r\n") // invalid, so that it is logged
			conn.Close()
		}
	}))
	t.Cleanup(server.Close)
	pair := certstest.NewAuthority(t, "CA").Issue(t, "shop.example")
	keyHash, passwordHash := strings.Repeat("ab", 32), "$2a$10$"+strings.Repeat("c", 53)
	for _, entry := range [][2]string{
		{"app/database?message=hush-message", `{"hush-name":"hush-app"}`},
		{"gateway/secrets/client", `{"value":"hush-old"}`},
		{"gateway/secrets/client", `{"value":"hush-stored"}`},
		{"gateway/certs/shop", fmt.Sprintf(`{"cert":%q,"key":%q}`, pair.CertPEM(), pair.KeyPEM())},
		{"gateway/consumers/partner", fmt.Sprintf(`{"routes":["*"],"keys":[%q],"password":%q}`, keyHash, passwordHash)},
		{"gateway/clusters/checked", `{"destinations":{"a":{"address":"<url>"}},"health":{"active":{"path":"/up?key=hush-probe"}}}`},
		{"gateway/routes/shop", `{"path":"/shop/{**rest}","backends":["<url>"],"timeout":"7s","description":"hush-text","labels":{"a":"hush-label"},"x-note":"hush-note",
			"transforms":{"request":{"set":{"Authorization":"Bearer hush-header"}},"query":{"set":{"key":"hush-query"}}}}`},
		{"gateway/routes/match", `{"path":"/match","headers":[{"name":"X-Key","value":"hush-match"}],"query":[{"name":"k","regex":"hush-regex"}],
			"redirect":{"to":"https://h.example/hush-target?key=hush-redirect"}}`},
		{"gateway/routes/guarded", `{"path":"/guarded","backends":["<url>"],"forwardAuth":{"url":"<url>/hush-auth?key=hush-url"},"rewrite":{"regex":"^/","to":"/hush-rewrite/"}}`},
		{"gateway/config/auth", `{"providers":{"main":{"authority":"<url>/hush-realm","audience":"hush-audience","requireHttpsMetadata":false,"mode":"observe"}}}`},
		{"gateway/config/events", `{"webhooks":{"chat":{"url":"<url>/hush-webhook","secret":"secret:client"}}}`},
		{"gateway/config/errorPages", `{"pages":{"404":{"html":"hush-page"}}}`},
		{"gateway/maintenance/checked", `{"enabled":true,"reason":"hush-reason","body":"hush-body"}`},
	} {
		n.set(entry[0], strings.ReplaceAll(entry[1], "<url>", server.URL))
	}
	return []string{keyHash, passwordHash, strings.Split(string(pair.KeyPEM()), "\n")[2]}
}

// generatedSecrets returns new tokens, their stored hashes, and the keys in the node's identity.
func generatedSecrets(t *testing.T, n *node, dataDir string) (secrets []string) {
	texts := []string{
		n.do("socket", "POST", "/v1/access", `{"name":"ci","role":"admin"}`).body,
		n.do("socket", "POST", "/v1/tokens", `{}`).body,
		n.get("socket", "/v1/kv?prefix=cluster/").body,
	}
	identity := ""
	for path := range contents(t, filepath.Join(dataDir, "identity")) {
		identity += readFile(t, path)
	}
	texts = append(texts, identity)
	for _, text := range texts {
		found := regexp.MustCompile(`[\w+-]{33,}|[A-Z2-7]{26}`).FindAllString(text, -1)
		if len(found) == 0 {
			t.Fatalf("no secret in %s", text)
		}
		secrets = append(secrets, found...)
	}
	return secrets
}

func plantInRequests(t *testing.T, n *node) {
	for _, target := range [][2]string{{"http", "/shop/hush-segment"}, {"http", "/guarded"}, {"http", "/hush-missing"}, {"admin", "/v1/status"}} {
		address := n.Addresses()[target[0]]
		request, err := http.NewRequest("POST", "http://"+address+target[1]+"?key=hush-parameter", strings.NewReader("hush-upload"))
		if err != nil {
			t.Fatal(err)
		}
		request.Header = http.Header{"Authorization": {"Bearer hush-bearer"}, "Cookie": {"id=hush-cookie"}, "Origin": {"http://hush-origin"}}
		response, err := client(t, "tcp", address).Do(request)
		if err != nil {
			t.Fatal(err)
		}
		response.Body.Close()
	}
}

func TestProfilesOnlyOnSocket(t *testing.T) {
	c := config(t)
	c.Metrics = "127.0.0.1:0"
	n := start(t, c)
	for listener, want := range map[string]int{"socket": 200, "admin": 404, "metrics": 404, "http": 404} {
		if listener == "admin" && testutil.Portable {
			continue // the client is led to a socket
		}
		if r := n.get(listener, "/debug/pprof/heap"); r.status != want {
			t.Errorf("%s: status %d, want %d", listener, r.status, want)
		}
	}
	for path, want := range map[string]int{"": 200, "goroutine?debug=2": 200, "cmdline": 404, "profile?seconds=0": 400, "heap?seconds=1": 400, "heap?debug=x": 400} {
		if r := n.get("socket", "/debug/pprof/"+path); r.status != want {
			t.Errorf("%s: status %d, want %d", path, r.status, want)
		}
	}
}
