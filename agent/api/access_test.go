package api_test

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"grapevine/agent/api"
	"grapevine/agent/apitoken"
	"grapevine/agent/operation"
)

// token creates an access token, and returns the header for requests that use it.
func (n *node) token(body string) string {
	n.t.Helper()
	r := n.socket.do("POST", "/v1/access", body)
	var made api.NewAccess
	if err := json.Unmarshal([]byte(r.body), &made); err != nil || r.status != http.StatusOK || made.Secret == "" {
		n.t.Fatalf("create %s: %+v", body, r)
	}
	return "Authorization: Bearer " + made.Secret
}

func TestRolesOfTokens(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	n.socket.do("PUT", "/v1/kv/app/x", "1")
	read, write := n.token(`{"name":"viewer","role":"read"}`), n.token(`{"name":"ci","role":"write"}`)
	admin, announce := n.token(`{"name":"ops","role":"admin"}`), n.token(`{"name":"billing","role":"announce"}`)
	for _, row := range []struct {
		method, path, body string
		allowed            []string
	}{
		{"GET", "/v1/kv/app/x", "", []string{read, write, admin}},
		{"GET", "/v1/status", "", []string{read, write, admin}},
		{"GET", "/v1/openapi.json", "", []string{read, write, admin, announce}},
		{"POST", "/v1/validate", `{"values":{"app/x":1}}`, []string{read, write, admin}},
		{"PUT", "/v1/kv/app/x", "2", []string{write, admin}},
		{"POST", "/v1/txn", `{"then":[{"put":{"key":"app/y","value":1}}]}`, []string{write, admin}},
		{"POST", "/v1/providers/check", "", []string{write, admin}},
		{"GET", "/v1/access", "", []string{admin}},
		{"GET", "/v1/tokens", "", []string{admin}},
		{"POST", "/v1/access", `{"name":"viewer","role":"read"}`, []string{admin}},
	} {
		for _, token := range []string{read, write, admin, announce} {
			r := n.tcp.do(row.method, row.path, row.body, token)
			if denied := r.status == http.StatusForbidden; denied == slices.Contains(row.allowed, token) || r.status == http.StatusUnauthorized {
				t.Errorf("%s %s with %.40s: %d %s", row.method, row.path, token, r.status, r.body)
			}
		}
	}
	if e := want[api.Envelope](t, n.socket.do("GET", "/v1/kv/app/x?detail", ""), 200); e.By != "token:ops" || e.Node != "test" {
		t.Errorf("by %q on %q", e.By, e.Node)
	}
	if log := n.log.String(); !strings.Contains(log, `msg="audit: changed" by=token:ops`) || !strings.Contains(log, `msg="audit: refused" by=token:viewer`) {
		t.Errorf("the log has no audit lines: %s", log)
	}
	for _, entry := range []string{read, write, admin, announce} {
		if secret := strings.TrimPrefix(entry, "Authorization: Bearer "); strings.Contains(n.log.String(), secret) || strings.Contains(n.socket.do("GET", "/v1/kv?prefix=", "").body, secret) {
			t.Errorf("the secret %s is readable", secret)
		}
	}
}

func TestTokenForSomeKeys(t *testing.T) {
	n := startNode(t)
	token := n.token(`{"name":"ci","role":"write","prefixes":["app/shop/"]}`)
	for _, row := range []struct {
		method, path, body string
		status             int
	}{
		{"PUT", "/v1/kv/app/shop/a", "1", 201},
		{"GET", "/v1/kv?prefix=app/shop/", "", 200},
		{"POST", "/v1/txn", `{"then":[{"put":{"key":"app/shop/b","value":1}}]}`, 200},
		{"PUT", "/v1/kv/app/other", "1", 403},
		{"GET", "/v1/kv?prefix=app/", "", 200},
		{"GET", "/v1/kv?prefix=app/sho", "", 403},
		{"GET", "/v1/kv?prefix=gateway/", "", 403},
		{"GET", "/v1/watch?prefix=gateway/", "", 403},
		{"GET", "/v1/watch?state=1", "", 403},
		{"DELETE", "/v1/kv/app?recurse=1", "", 403},
		{"POST", "/v1/txn", `{"then":[{"put":{"key":"app/shop/c","value":1}},{"deleteRange":{"prefix":"app/"}}]}`, 403},
		{"POST", "/v1/txn", `{"compare":[{"key":"app/other","target":"absent"}],"then":[{"delete":{"key":"app/shop/a"}}]}`, 403},
		{"POST", "/v1/validate", `{"values":{"app/other":1}}`, 403},
		{"GET", "/v1/clusters", "", 403},
	} {
		if r := n.tcp.do(row.method, row.path, row.body, token); r.status != row.status {
			t.Errorf("%s %s: %d, want %d: %s", row.method, row.path, r.status, row.status, r.body)
		}
	}
}

// A prefix that no key can have is refused. One that lacks gateway/ is valid, but gets a notice.
func TestPrefixesOfTokens(t *testing.T) {
	n := startNode(t)
	for i, row := range []struct {
		prefix string
		status int
		says   string
	}{
		{"app/", 200, ""},
		{"gateway/", 200, ""},
		{"gateway/routes/", 200, ""},
		{"gateway/config/auth", 200, ""},
		{"gateway/nodes/", 200, ""},
		{"cluster/access/", 200, ""},
		{"gateway/routes/shop-*", 200, ""},
		{"gateway/routes/*", 200, ""},
		{"app/shop-", 200, ""},
		{"gateway/routes/shop-", 200, "did you mean 'gateway/routes/shop-*'?"},
		{"gateway/routes/Shop-*", 400, "did you mean gateway/routes/shop-*?"},
		{"gateway/*/shop", 400, "must be the start of a key"},
		{"*", 400, "must be the start of a key"},
		{"routes/", 200, "did you mean gateway/routes/?"},
		{"gatway/routes/shop", 200, "did you mean gateway/routes/shop/?"},
		{"gateway/route/", 400, `did you mean \"routes\"?`},
		{"gateway/config/auht", 400, `did you mean \"auth\"?`},
		{"gateway/routes/Shop", 400, "did you mean gateway/routes/shop?"},
		{"Gateway/routes/", 400, "in lower case"},
	} {
		r := n.socket.do("POST", "/v1/access", fmt.Sprintf(`{"name":"t%d","role":"read","prefixes":[%q]}`, i, row.prefix))
		if r.status != row.status || !strings.Contains(r.body, row.says) || strings.Contains(r.body, "notices") != (row.status == 200 && row.says != "") {
			t.Errorf("%s: %d, want %d and %q: %s", row.prefix, r.status, row.status, row.says, r.body)
		}
	}
}

// The log has one line for each change and each refusal.
func TestAudit(t *testing.T) {
	n := startNode(t, newTrio().in)
	token := n.token(`{"name":"ci","role":"write","prefixes":["app/"]}`)
	for _, row := range []struct {
		method, path, body, header string
		says                       string // empty: nothing is logged
	}{
		{"PUT", "/v1/kv/app/x", "1", token, `msg="audit: changed" by=token:ci keys=[app/x]`},
		{"PUT", "/v1/kv/app/x?dryRun=1", "2", token, ""},
		{"GET", "/v1/kv/app/x", "", token, ""},
		{"POST", "/v1/providers/check", "{}", "", ""},
		{"POST", "/v1/tokens", "{}", "", `msg="audit: changed" by=tcp:127.0.0.1 operation=createToken`},
		{"POST", "/v1/tokens", "{}", token, `msg="audit: refused" by=token:ci operation=createToken`},
		{"POST", "/v1/txn", `{"then":[{"delete":{"key":"other"}}]}`, token, `msg="audit: refused" by=token:ci operation=transact`},
		{"GET", "/v1/status", "", token + "x", `msg="audit: refused" by=tcp:127.0.0.1 operation=status`},
		{"PUT", "/v1/kv/app/x", "1", "Origin: http://evil.example", `msg="audit: refused" by=tcp:127.0.0.1`},
		{"PUT", "/v1/kv/app/x?node=edge-1", "3", token, `msg="audit: changed" by=token:ci`},
	} {
		before := strings.Count(n.log.String(), "audit:")
		var headers []string
		if row.header != "" {
			headers = append(headers, row.header)
		}
		n.tcp.do(row.method, row.path, row.body, headers...)
		log := n.log.String()
		lines := strings.Count(log, "audit:") - before
		if last := log[max(0, strings.LastIndex(log, "audit:")-len(`msg="`)):]; (lines == 1) != (row.says != "") || lines > 1 || !strings.HasPrefix(last, row.says) {
			t.Errorf("%s %s: %d lines, the last is %s", row.method, row.path, lines, last)
		}
	}
}

// Only clients that may write a password or a token see its hash.
func TestWhoSeesHashes(t *testing.T) {
	first, second, _ := twoNodes(t)
	key, password := strings.Repeat("ab", 32), "$2a$10$"+strings.Repeat("x", 53)
	for _, n := range []*node{first, second} {
		if r := n.socket.do("PUT", "/v1/kv/gateway/consumers/ann", `{"routes":["*"],"keys":["`+key+`"],"password":"`+password+`"}`); r.status != 201 {
			t.Fatalf("put: %+v", r)
		}
		if r := n.socket.do("PUT", "/v1/kv/gateway/config/announce", `{"grants":[{"token":"`+key+`"}]}`); r.status != 201 {
			t.Fatalf("put: %+v", r)
		}
	}
	tokens := map[string]string{"": "", "read": first.token(`{"name":"viewer","role":"read"}`), "write": first.token(`{"name":"ci","role":"write"}`), "admin": first.token(`{"name":"ops","role":"admin"}`)}
	for _, path := range []string{
		"/v1/kv/gateway/consumers/ann", "/v1/kv/gateway/consumers/ann?detail=1", "/v1/kv/gateway/consumers/ann?node=edge-2", "/v1/kv?prefix=gateway/consumers/", "/v1/kv?prefix=gateway/&node=edge-2",
		"/v1/kv/gateway/config/announce", "/v1/kv/cluster/access/viewer", "/v1/kv?prefix=cluster/access/",
	} {
		for role, token := range tokens {
			headers := []string{"Connection: " + operation.RoleHeader + ", close"} // must not remove the role on the way to another node
			if token != "" {
				headers = append(headers, token)
			}
			r := first.tcp.do("GET", path, "", headers...)
			hidden := strings.Contains(r.body, `"hidden"`) && !strings.Contains(r.body, key) && !strings.Contains(r.body, password)
			if wanted := role == "read" || role == "write" && strings.Contains(path, "cluster/"); r.status != 200 || hidden != wanted {
				t.Errorf("%s as %q: hidden %t, want %t: %+v", path, role, hidden, wanted, r)
			}
		}
	}
	watch := func(token string) string {
		response := first.tcp.open("GET", "/v1/watch?state=1&prefix=gateway/consumers/", "", token)
		defer response.Body.Close()
		var text strings.Builder
		for lines := bufio.NewScanner(response.Body); lines.Scan() && lines.Text() != "event: sync"; {
			text.WriteString(lines.Text())
		}
		return text.String()
	}
	if text := watch(tokens["read"]); strings.Contains(text, key) || !strings.Contains(text, `"hidden"`) {
		t.Errorf("a watch by a reader: %s", text)
	}
	if text := watch(tokens["write"]); !strings.Contains(text, key) {
		t.Errorf("a watch by a writer: %s", text)
	}
	// Hiding the hashes doesn't change the revision, which clients use to detect changes.
	if r := first.tcp.do("PATCH", "/v1/kv/gateway/consumers/ann", `{"enabled":true}`, tokens["write"], "If-Match: "+first.tcp.do("GET", "/v1/kv/gateway/consumers/ann", "", tokens["read"]).header.Get("ETag")); r.status != 200 {
		t.Errorf("patch: %+v", r)
	}
	if entry, _ := first.store.View().Get("gateway/consumers/ann"); !strings.Contains(string(entry.Value), key) || !strings.Contains(string(entry.Value), password) {
		t.Errorf("after the patch: %s", entry.Value)
	}
}

// Another node can't check the prefixes of a token.
func TestTokenForSomeKeysAtAnotherNode(t *testing.T) {
	first, second, _ := twoNodes(t)
	token := first.token(`{"name":"ci","role":"write","prefixes":["app/shop/"]}`)
	for path, body := range map[string]string{
		"/v1/txn":      `{"then":[{"put":{"key":"app/other","value":1}}]}`,
		"/v1/validate": `{"values":{"app/other":1}}`,
	} {
		problem(t, first.tcp.do("POST", path+"?node=edge-2", body, token), 403, "denied")
	}
	if n := second.store.View().Len(); n != 0 {
		t.Errorf("%d keys were written", n)
	}
	if r := first.tcp.do("PUT", "/v1/kv/app/shop/a?node=edge-2", "1", token); r.status != 201 {
		t.Errorf("an allowed key: %+v", r)
	}
}

// A streamed response ends when its token is revoked or expires.
func TestStreamEndsWithItsToken(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	watch := func(token string) *http.Response {
		t.Helper()
		request, err := http.NewRequestWithContext(t.Context(), "GET", n.tcp.base+"/v1/watch", nil)
		if err != nil {
			t.Fatal(err)
		}
		request.Header.Set("Authorization", strings.TrimPrefix(token, "Authorization: "))
		response, err := n.tcp.http.Do(request)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { response.Body.Close() })
		return response
	}
	wantEnd := func(response *http.Response) {
		t.Helper()
		if _, err := io.Copy(io.Discard, response.Body); !errors.Is(err, io.ErrUnexpectedEOF) {
			t.Errorf("status %d: %v", response.StatusCode, err)
		}
	}
	revoked := watch(n.token(`{"name":"revoked","role":"read"}`))
	if r := n.socket.do("DELETE", "/v1/access/revoked", ""); r.status != 200 {
		t.Fatalf("revoke: %+v", r)
	}
	wantEnd(revoked)
	for ttl := 1; ; ttl *= 2 { // on a slow machine a token may expire before the request
		if expires := watch(n.token(fmt.Sprintf(`{"name":"expires-%d","role":"read","ttl":"%[1]ds"}`, ttl))); expires.StatusCode == 200 {
			wantEnd(expires)
			break
		}
	}
}

func TestWrongTokens(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	token := n.token(`{"name":"ci","role":"admin","ttl":"1h"}`)
	if r := n.tcp.do("GET", "/v1/status", "", token); r.status != 200 {
		t.Fatalf("with the token: %+v", r)
	}
	if r := n.socket.do("DELETE", "/v1/access/ci", ""); r.status != 200 {
		t.Fatalf("revoke: %+v", r)
	}
	for _, wrong := range []string{token, token + "x", "Authorization: Bearer secret", "Authorization: bearer gva1.ci."} {
		for _, listener := range []*client{n.tcp, n.socket} {
			r := listener.do("GET", "/v1/status", "", wrong)
			if problem(t, r, 401, "unauthorized"); !strings.HasPrefix(r.header.Get("WWW-Authenticate"), "Bearer") {
				t.Errorf("%s: %+v", wrong, r)
			}
		}
	}
	problem(t, n.socket.do("DELETE", "/v1/access/ci", ""), 404, "not_found")
	for _, bad := range []string{`{"name":"a/b","role":"read"}`, `{"name":"","role":"read"}`, `{"name":"a","role":"root"}`, `{"name":"a","role":"read","ttl":"soon"}`, `{"name":"a","role":"read","prefixes":["/x"]}`} {
		problem(t, n.socket.do("POST", "/v1/access", bad), 400, "bad_request")
	}
	n.token(`{"name":"twice","role":"read"}`)
	problem(t, n.socket.do("POST", "/v1/access", `{"name":"twice","role":"admin"}`), 412, "conflict")
}

// A node without contact to the leader may miss revocations, so it accepts no changes from clients with tokens.
func TestTokensOnANodeThatIsCutOff(t *testing.T) {
	var away time.Duration
	n := startNode(t, func(s *setup) { s.CutOff = func() time.Duration { return away } })
	token := n.token(`{"name":"ci","role":"admin"}`)
	if r := n.tcp.do("PUT", "/v1/kv/app/x", "1", token); r.status != 201 {
		t.Errorf("put: %+v", r)
	}
	reader := n.token(`{"name":"reader","role":"read"}`)
	away = 61 * time.Second
	problem(t, n.tcp.do("PUT", "/v1/kv/app/x", "2", token), 503, "no_quorum")
	problem(t, n.tcp.do("PUT", "/v1/kv/app/x", "2", reader), 403, "denied")
	if r := n.tcp.do("GET", "/v1/kv/app/x", "", token); r.status != 200 || r.body != "1" {
		t.Errorf("get: %+v", r)
	}
	// The socket needs no token, so a service that sends one there can still announce itself. Its role still counts.
	lease := n.socket.open("POST", "/v1/announce", instance, token)
	defer lease.Body.Close()
	if lease.StatusCode != 200 {
		t.Errorf("announcement on the socket: status %d, want 200", lease.StatusCode)
	}
	problem(t, n.socket.do("POST", "/v1/announce", instance, reader), 403, "denied")
}

// A node that is still fetching its cluster's data may not have a valid token yet.
func TestUnknownTokenOnANodeThatIsBehind(t *testing.T) {
	t.Parallel()
	var behind atomic.Bool
	n := startNode(t, func(s *setup) {
		s.Waiting = func() string { return map[bool]string{true: "it has just started"}[behind.Load()] }
	})
	secret, _ := apitoken.New(apitoken.Token{Name: "shop"})
	token := "Authorization: Bearer " + secret
	behind.Store(true)
	problem(t, n.tcp.do("POST", "/v1/announce", instance, token), 503, "not_ready")
	problem(t, n.tcp.do("GET", "/v1/status", "", "Authorization: Bearer nonsense"), 401, "unauthorized")
	behind.Store(false)
	problem(t, n.tcp.do("POST", "/v1/announce", instance, token), 401, "unauthorized")
}
