package routing_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"grapevine/gateway/gatewaytest"
	"grapevine/internal/testing/testutil"
)

// documented starts a backend whose document at /doc has a GET operation for each path.
func documented(t *testing.T, paths ...string) string {
	return gatewaytest.Serve(t, func(w http.ResponseWriter, _ *http.Request) {
		io.WriteString(w, "openapi: 3.0.3\npaths:\n")
		for _, path := range paths {
			fmt.Fprintf(w, "  %s:\n    get: {}\n", path)
		}
	})
}

// wantOperations compares the paths of the merged document, and their security.
func wantOperations(a *gatewaytest.Announcer, want ...string) {
	a.T.Helper()
	var document struct {
		Paths map[string]struct {
			Get struct{ Security json.RawMessage }
		}
	}
	body := a.Get("/openapi.json").Body
	err := json.Unmarshal([]byte(body), &document)
	var got []string
	for path, item := range document.Paths {
		got = append(got, path+string(item.Get.Security))
	}
	if slices.Sort(got); err != nil || !slices.Equal(got, want) {
		a.T.Errorf("operations %s, %v; want %s\n%s", got, err, want, body)
	}
}

func TestOpenAPIDescribesWhatIsForwarded(t *testing.T) {
	t.Parallel()
	f, _ := gatewaytest.StartIssuer(t, "config: {openapi: {title: Shop}}")
	f.Put("gateway/config/auth", gatewaytest.Provider(""))
	a := gatewaytest.AnnounceTo(t, f)
	a.AnnounceShop("1", documented(t, "/orders/{id}", "/orders/export", "/unlisted"), "openapi", `"/doc"`, "version", `"1.0.0"`, "endpointsDigest", a.Listed(gatewaytest.ShopEndpoints))
	a.Announce("down/1", "/down", testutil.RefusingURL(), "openapi", `"/doc"`)
	wantOperations(a, `/shop/orders/export[{"token-main":["export"]}]`, "/shop/orders/{id}")
	if body := a.Get("/openapi.json").Body; !strings.Contains(body, `"x-omitted-routes":{"down"`) {
		t.Errorf("the failed service is not reported: %s", body)
	}
	a.AnnounceShop("2", documented(t, "/new"), "openapi", `"/doc"`, "version", `"2.0.0"`)
	wantOperations(a, "/shop/new")
	a.Put("gateway/clusters/shop", `{"versions":{"default":"1.0.0"}}`)
	a.Put("gateway/routes/shop", `{"path":"/o/{**rest}","pathRemovePrefix":"/o","pathPrefix":"/orders","cluster":"shop","credentials":{"apiKey":{}}}`)
	a.Put("gateway/routes/closed", `{"path":"/o/export","respond":{"status":403}}`)
	a.Put("gateway/routes/internal", `{"path":"/{**rest}","hosts":["internal.test"],"cluster":"shop"}`)
	wantOperations(a, `/o/{id}[{"header-X-API-Key":[]}]`)
	if body := a.Raw("GET /openapi.json HTTP/1.1\nHost: internal.test\nConnection: close\n\n").Body; !strings.Contains(body, `"/orders/export"`) {
		t.Errorf("the document for another host lacks its route: %s", body)
	}
}

func TestOpenAPIRoute(t *testing.T) {
	t.Parallel()
	f := gatewaytest.Start(t, "")
	f.Get("/openapi.json").WantProblem(t, 404, "no_route")
	f.Put("gateway/routes/app", `{"path":"/{**rest}","hosts":["gateway.test"],"respond":{"body":"app"}}`)
	f.Put("gateway/routes/own", `{"path":"/openapi.json","order":-1,"respond":{"body":"own"}}`)
	for _, row := range []struct{ settings, path, want string }{
		{`{"enabled":false}`, "/openapi.yaml", "app"},
		{`{"hosts":["other.test"]}`, "/openapi.yaml", "app"},
		{`{"requireAuth":true}`, "/openapi.yaml", "route_quarantined"},
		{`{"title":"One"}`, "/openapi.yaml", "title: One"},
		{`{"title":"Two"}`, "/openapi.yaml", "title: Two"},
		{`{}`, "/openapi.json", "own"},
	} {
		f.Put("gateway/config/openapi", row.settings)
		if got := f.Get(row.path).Body; !strings.Contains(got, row.want) {
			t.Errorf("%s with %s: got %q, want %q", row.path, row.settings, got, row.want)
		}
	}
	if got := f.Get("/openapi.yaml", "If-None-Match: "+f.Get("/openapi.yaml").Header.Get("ETag")); got.StatusCode != 304 {
		t.Errorf("a conditional request got %d", got.StatusCode)
	}
	f.Ask("POST", "/openapi.yaml").WantProblem(t, 405, "method_not_allowed")
	f.Put("gateway/config/auth", gatewaytest.Provider(`,"mode":"required"`))
	f.Get("/openapi.yaml").WantProblem(t, 401, "token_missing")
}

func TestOpenAPILeavesOutRoutesOfNamedListeners(t *testing.T) {
	t.Parallel()
	a := gatewaytest.AnnounceTo(t, gatewaytest.Start(t, "config: {openapi: {title: Shop}}"))
	a.AnnounceShop("1", documented(t, "/public", "/private"), "openapi", `"/doc"`)
	wantOperations(a, "/shop/private", "/shop/public")
	a.Put("gateway/routes/private", `{"path":"/shop/private","listeners":["internal"],"cluster":"shop"}`)
	wantOperations(a, "/shop/public")
}
