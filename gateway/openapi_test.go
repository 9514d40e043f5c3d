package gateway_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"grapevine/internal/testing/testutil"
)

// documented starts a backend whose document at /doc has a GET operation for each path.
func documented(t *testing.T, paths ...string) string {
	return serve(t, func(w http.ResponseWriter, _ *http.Request) {
		io.WriteString(w, "openapi: 3.0.3\npaths:\n")
		for _, path := range paths {
			fmt.Fprintf(w, "  %s:\n    get: {}\n", path)
		}
	})
}

// wantOperations compares the paths of the merged document, and their security.
func (a *announcer) wantOperations(want ...string) {
	a.t.Helper()
	var document struct {
		Paths map[string]struct {
			Get struct{ Security json.RawMessage }
		}
	}
	body := a.get("/openapi.json").body
	err := json.Unmarshal([]byte(body), &document)
	var got []string
	for path, item := range document.Paths {
		got = append(got, path+string(item.Get.Security))
	}
	if slices.Sort(got); err != nil || !slices.Equal(got, want) {
		a.t.Errorf("operations %s, %v; want %s\n%s", got, err, want, body)
	}
}

func TestOpenAPIDescribesWhatIsForwarded(t *testing.T) {
	t.Parallel()
	f, _ := startIssuer(t, "config: {openapi: {title: Shop}}")
	f.put("gateway/config/auth", provider(""))
	a := announceTo(t, f)
	a.announceShop("1", documented(t, "/orders/{id}", "/orders/export", "/unlisted"), "openapi", `"/doc"`, "version", `"1.0.0"`, "endpointsDigest", a.listed(shopEndpoints))
	a.announce("down/1", "/down", testutil.RefusingURL(), "openapi", `"/doc"`)
	a.wantOperations(`/shop/orders/export[{"token-main":["export"]}]`, "/shop/orders/{id}")
	if body := a.get("/openapi.json").body; !strings.Contains(body, `"x-omitted-routes":{"down"`) {
		t.Errorf("the failed service is not reported: %s", body)
	}
	a.announceShop("2", documented(t, "/new"), "openapi", `"/doc"`, "version", `"2.0.0"`)
	a.wantOperations("/shop/new")
	a.put("gateway/clusters/shop", `{"versions":{"default":"1.0.0"}}`)
	a.put("gateway/routes/shop", `{"path":"/o/{**rest}","pathRemovePrefix":"/o","pathPrefix":"/orders","cluster":"shop","credentials":{"apiKey":{}}}`)
	a.put("gateway/routes/closed", `{"path":"/o/export","respond":{"status":403}}`)
	a.put("gateway/routes/internal", `{"path":"/{**rest}","hosts":["internal.test"],"cluster":"shop"}`)
	a.wantOperations(`/o/{id}[{"header-X-API-Key":[]}]`)
	if body := a.raw("GET /openapi.json HTTP/1.1\nHost: internal.test\nConnection: close\n\n").body; !strings.Contains(body, `"/orders/export"`) {
		t.Errorf("the document for another host lacks its route: %s", body)
	}
}

func TestOpenAPIRoute(t *testing.T) {
	t.Parallel()
	f := start(t, "")
	f.get("/openapi.json").wantProblem(t, 404, "no_route")
	f.put("gateway/routes/app", `{"path":"/{**rest}","hosts":["gateway.test"],"respond":{"body":"app"}}`)
	f.put("gateway/routes/own", `{"path":"/openapi.json","order":-1,"respond":{"body":"own"}}`)
	for _, row := range []struct{ settings, path, want string }{
		{`{"enabled":false}`, "/openapi.yaml", "app"},
		{`{"hosts":["other.test"]}`, "/openapi.yaml", "app"},
		{`{"requireAuth":true}`, "/openapi.yaml", "route_quarantined"},
		{`{"title":"One"}`, "/openapi.yaml", "title: One"},
		{`{"title":"Two"}`, "/openapi.yaml", "title: Two"},
		{`{}`, "/openapi.json", "own"},
	} {
		f.put("gateway/config/openapi", row.settings)
		if got := f.get(row.path).body; !strings.Contains(got, row.want) {
			t.Errorf("%s with %s: got %q, want %q", row.path, row.settings, got, row.want)
		}
	}
	if got := f.get("/openapi.yaml", "If-None-Match: "+f.get("/openapi.yaml").Header.Get("ETag")); got.StatusCode != 304 {
		t.Errorf("a conditional request got %d", got.StatusCode)
	}
	f.ask("POST", "/openapi.yaml").wantProblem(t, 405, "method_not_allowed")
	f.put("gateway/config/auth", provider(`,"mode":"required"`))
	f.get("/openapi.yaml").wantProblem(t, 401, "token_missing")
}

func TestOpenAPILeavesOutRoutesOfNamedListeners(t *testing.T) {
	t.Parallel()
	a := announceTo(t, start(t, "config: {openapi: {title: Shop}}"))
	a.announceShop("1", documented(t, "/public", "/private"), "openapi", `"/doc"`)
	a.wantOperations("/shop/private", "/shop/public")
	a.put("gateway/routes/private", `{"path":"/shop/private","listeners":["internal"],"cluster":"shop"}`)
	a.wantOperations("/shop/public")
}
