package cli

import (
	"cmp"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"io"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"grapevine/agent"
	"grapevine/agent/api"
	"grapevine/cli/internal/fieldscmd"
	"grapevine/gateway/spec/fieldguide"
	"grapevine/internal/testing/testutil"
)

// exampleNode is a node with the route that the examples assume.
type exampleNode struct {
	*node
	local *strings.Replacer // puts local servers and files in the place of the examples'
}

func startExampleNode(t *testing.T) exampleNode {
	t.Helper()
	www := t.TempDir()
	if err := os.WriteFile(filepath.Join(www, "index.html"), []byte("home"), 0o644); err != nil {
		t.Fatal(err)
	}
	first, second := answering(t, 200, "text/plain", "a"), answering(t, 200, "text/plain", "b")
	n := exampleNode{startNodeWith(t, agent.Config{HTTPS: "127.0.0.1:0", StaticRoots: []string{www}}), strings.NewReplacer(
		"http://10.0.0.5:80", first, "http://10.0.0.6:80", second, "/var/www", www,
		"authority=https://id.example.com", "issuers=test,providers.main.sharedKeys=secret:jwt",
		"email=", "directory="+strings.Replace(second, "http", "https", 1)+",email=",
	)}
	n.must("config set gateway/secrets/jwt value=" + exampleSigningKey)
	n.paste(fieldguide.Tasks[0].Commands()[0])
	return n
}

// paste runs a line of an example, and returns its output.
func (n exampleNode) paste(line string) string {
	n.t.Helper()
	pipe, args, _ := strings.Cut(n.local.Replace(line), "agent ")
	stdin := ""
	if pipe != "" {
		stdin = words(pipe)[2] // of printf %s TEXT
	}
	r := n.callWith(stdin, args)
	if r.exit != 0 {
		n.t.Errorf("%s: exit %d\n%s", line, r.exit, r.stderr)
	}
	if strings.Count(r.stderr, "notice:") > strings.Count(r.stderr, "so --merge creates it") && !strings.Contains(line, "--dry-run") {
		n.t.Errorf("%s gets a notice:\n%s", line, r.stderr)
	}
	return strings.TrimSpace(r.stdout)
}

const exampleSigningKey = "0123456789abcdef0123456789abcdef"

func exampleToken() string {
	encode := base64.RawURLEncoding.EncodeToString
	signed := encode([]byte(`{"alg":"HS256"}`)) + "." + encode([]byte(`{"iss":"test","aud":"shop","sub":"ann","exp":4102444800}`))
	mac := hmac.New(sha256.New, []byte(exampleSigningKey))
	mac.Write([]byte(signed))
	return signed + "." + encode(mac.Sum(nil))
}

// The route serves a suitable request after each command of each task.
func TestEverydayTasks(t *testing.T) {
	testutil.Extended(t)
	paths := map[string]string{"redirect to another address": "/old/a", "send a fixed response": "/ping", "serve static files": "/site/"}
	statuses := map[string]int{"redirect to another address": 301, "redirect HTTP to HTTPS": 308}
	for _, task := range fieldguide.Tasks {
		t.Run(task.Title, func(t *testing.T) {
			if task.Key == "" { // other tests run these commands, which need further programs or hosts
				for _, line := range task.Commands() {
					checkExample(t, strings.Fields(line)[1], line)
				}
				return
			}
			n := startExampleNode(t)
			request, err := http.NewRequestWithContext(t.Context(), "GET", n.gateway+cmp.Or(paths[task.Title], "/shop/a"), nil)
			if err != nil {
				t.Fatal(err)
			}
			request.Host, request.Close = "shop.example.com", true
			request.Header.Set("X-Beta", "1")
			for _, line := range task.Commands() {
				switch output := n.paste(line); {
				case strings.Contains(line, "consumers key"):
					request.Header.Set("X-API-Key", output)
				case strings.Contains(line, "consumers password"):
					request.SetBasicAuth("ann", words(line)[2])
				case strings.Contains(line, "config/auth"):
					request.Header.Set("Authorization", "Bearer "+exampleToken())
				}
				response, err := new(http.Transport).RoundTrip(request)
				if err != nil {
					t.Fatal(err)
				}
				response.Body.Close()
				if want := cmp.Or(statuses[task.Title], 200); response.StatusCode != want {
					t.Errorf("after %s: got %d, want %d", line, response.StatusCode, want)
				}
			}
		})
	}
}

// task returns the commands of the everyday task with a title.
func task(t *testing.T, title string) []string {
	i := slices.IndexFunc(fieldguide.Tasks, func(task fieldguide.Task) bool { return task.Title == title })
	if i < 0 {
		t.Fatalf("there is no task %q", title)
	}
	return fieldguide.Tasks[i].Commands()
}

// visit sends a request for shop.example.com, and follows no redirect.
func (n exampleNode) visit(path string, cookies ...*http.Cookie) (response *http.Response, body string) {
	n.t.Helper()
	request, err := http.NewRequestWithContext(n.t.Context(), "GET", n.gateway+path, nil)
	if err != nil {
		n.t.Fatal(err)
	}
	request.Host, request.Close = "shop.example.com", true
	for _, c := range cookies {
		request.AddCookie(c)
	}
	if response, err = new(http.Transport).RoundTrip(request); err != nil {
		n.t.Fatal(err)
	}
	defer response.Body.Close()
	data, _ := io.ReadAll(response.Body)
	return response, string(data)
}

func TestTasksOnASiteWithAHostAndTwoServices(t *testing.T) {
	t.Parallel()
	n := startExampleNode(t)
	n.paste(task(t, "match a host name")[0])
	n.paste(task(t, "block a path")[0])
	if response, _ := n.visit("/shop/Admin/users"); response.StatusCode != http.StatusForbidden {
		t.Errorf("the blocked path answers %s", response.Status)
	}

	n.paste(strings.ReplaceAll(task(t, "forward a path to backends")[0], "shop", "cart"))
	cookies := map[string]*http.Cookie{}
	for _, id := range []string{"shop", "cart"} {
		n.paste(strings.ReplaceAll(task(t, "keep a client on one backend")[0], "shop", id))
		response, _ := n.visit("/" + id + "/a")
		for _, c := range response.Cookies() {
			cookies[c.Name] = c
		}
	}
	for _, path := range []string{"/shop/a", "/cart/a"} {
		jar := slices.Collect(maps.Values(cookies))
		_, first := n.visit(path, jar...)
		if _, second := n.visit(path, jar...); first != second || len(jar) != 2 {
			t.Errorf("%s with the cookies %v: got %q and %q", path, jar, first, second)
		}
	}

	n.paste(task(t, "redirect HTTP to HTTPS")[0])
	var status api.Status
	if err := json.Unmarshal([]byte(n.must("status -o json").stdout), &status); err != nil {
		t.Fatal(err)
	}
	want := strings.Replace(status.Listeners["https"], "127.0.0.1", "https://shop.example.com", 1) + "/shop/a"
	if response, _ := n.visit("/shop/a"); response.Header.Get("Location") != want {
		t.Errorf("the redirect leads to %q, want %q", response.Header.Get("Location"), want)
	}
}

func TestFurtherExamplesAreAccepted(t *testing.T) {
	t.Parallel()
	n := startExampleNode(t)
	n.paste("agent config set gateway/config/auth providers.main.authority=https://id.example.com,providers.main.audience=shop")
	for _, example := range fieldscmd.FurtherExamples() {
		n.paste(example.Commands()[0] + " --dry-run")
	}
}
