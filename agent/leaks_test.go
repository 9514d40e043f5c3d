package agent_test

import (
	"bufio"
	"net/http"
	"strings"
	"testing"

	"grapevine/agent/api"
	"grapevine/internal/testing/testutil"
)

// firstLine sends a request with a new token of a role, and returns the first line of the response.
func (n *node) firstLine(role, name, method, path, body string) string {
	n.t.Helper()
	token := decode[api.NewAccess](n.t, n.do("socket", "POST", "/v1/access", `{"name":"`+name+`","role":"`+role+`"}`)).Secret
	request, err := http.NewRequest(method, "http://agent"+path, strings.NewReader(body))
	if err != nil {
		n.t.Fatal(err)
	}
	request.Header.Set("Authorization", "Bearer "+token)
	response, err := client(n.t, "unix", n.Addresses()["socket"]).Do(request)
	if err != nil {
		n.t.Fatal(err)
	}
	defer response.Body.Close()
	line, err := bufio.NewReader(response.Body).ReadString('\n')
	if err != nil || response.StatusCode != 200 {
		n.t.Fatalf("%s: %d %s, %v", path, response.StatusCode, line, err)
	}
	return line
}

func TestOnlyAdministratorsSeeTheValuesOfVariables(t *testing.T) {
	t.Setenv("KEY", "hunter-two")
	t.Setenv("PIN", "4711")
	c := config(t)
	c.KeepLastGood = true
	c.ConfigFiles = []string{file(t, "gateway.yaml", `
routes:
  a: {path: /a, backends: ["http://backend.test"], transforms: {request: {set: {X-Key: "Key ${KEY}", X-Pin: "${PIN}"}}}}
  b: {path: "/hook/${KEY}", redirect: {to: "https://example.test/?key=${KEY}"}}
  c: {path: /c, static: {file: "/missing/${KEY}"}}
`)}
	for _, from := range []string{"files", "saved"} {
		n := start(t, c)
		const explain = "/v1/routes/explain?url=/a"
		testutil.Contains(t, n.firstLine("admin", from+"-admin", "GET", explain, ""), "X-Key: Key hunter-two", "X-Pin: 4711")
		testutil.Contains(t, n.firstLine("write", from+"-writer", "GET", explain, ""), "X-Key: Key ${KEY}", "X-Pin: ${PIN}")
		for name, path := range map[string]string{"routes": "/v1/routes", "lint": "/v1/routes/lint", "explain": "/v1/routes/explain?url=/c"} {
			if got := n.firstLine("read", from+name, "GET", path, ""); strings.Contains(got, "hunter-two") {
				t.Errorf("from the %s, %s has the value: %s", from, path, got)
			}
		}
		n.set("app/"+from, `"hunter-two"`)
		testutil.Contains(t, n.firstLine("read", from+"-keys", "GET", "/v1/kv?prefix=app/", ""), "hunter-two")
		if err := n.stopped(); err != nil {
			t.Fatal(err)
		}
		write(t, c.ConfigFiles[0], "routes: [")
	}
}

func TestAnnouncerGetsNoValuesOfAnOperatorsRoute(t *testing.T) {
	n := start(t, config(t))
	n.set("gateway/routes/shop", `{"path":"/store","description":"private","backends":["http://private.test"],"transforms":{"request":{"set":{"X-Key":"private"}}}}`)
	accepted := n.firstLine("announce", "shop", "POST", "/v1/announce", `{"routeId":"shop","path":"/shop","address":"http://shop.test"}`)
	if strings.Contains(accepted, "private") || !strings.Contains(accepted, `"effective":{"path":"/store"}`) {
		t.Errorf("accepted: %s", accepted)
	}
}
