package gateway_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"grapevine/gateway"
	"grapevine/gateway/gatewaytest"
	"grapevine/internal/testing/testseed"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
)

// For random requests and tables, Explain predicts the actual result.
func TestExplainPredictsResponses(t *testing.T) {
	t.Parallel()
	f := gatewaytest.Start(t, "config: {headers: {trustedProxies: [loopback]}}")
	world := randomTables{gatewaytest.Serve(t, func(w http.ResponseWriter, r *http.Request) {
		text, _ := json.Marshal(gatewaytest.Seen{Backend: r.Header.Get("X-Route"), Method: r.Method, Target: r.RequestURI, Host: r.Host, Body: "", Header: r.Header})
		w.Header().Set("X-Seen", string(text))
	}), testutil.RefusingURL()}
	known := map[string]bool{}
	testseed.Check(t, func(rt *rapid.T) {
		swap(f, world.table(rt, known))
		for range 8 {
			request := randomRequest(rt)
			q := gatewaytest.Question(request.asked)
			q.Client = netip.MustParseAddr(request.client)
			e, err := f.Gateway.Table().Explain(q)
			got := f.Send(request.sent + "\nX-Forwarded-For: " + request.client)
			if err != nil {
				if got.StatusCode != 400 && got.StatusCode != 501 {
					rt.Errorf("%q: Explain failed with %v; the response was %d", request.sent, err, got.StatusCode)
				}
				continue
			}
			compare(rt, request.sent, e, got)
		}
	})
}

// swap puts keys and builds the table at once.
func swap(f *gatewaytest.Fixture, ops []kv.Op) {
	f.T.Helper()
	commit, _, err := f.Store.View().Resolve(kv.Txn{Then: ops})
	if err != nil {
		f.T.Fatal(err)
	}
	if err := f.Store.Merge(commit); err != nil {
		f.T.Fatal(err)
	}
	f.Gateway.Refresh()
}

// randomTables generates random configurations. up is the address of a working backend, and down an unreachable
// one.
type randomTables struct{ up, down string }

// table returns the changes that replace the table by a few random routes and two clusters. known is the set of
// existing keys. Each route adds its id to forwarded requests and to responses.
func (w randomTables) table(t *rapid.T, known map[string]bool) (ops []kv.Op) {
	for key := range known {
		ops = append(ops, kv.Delete(kv.Key(key)))
	}
	clear(known)
	put := func(key string, value any) {
		text, err := json.Marshal(value)
		if err != nil {
			t.Fatal(err)
		}
		known[key] = true
		ops = append(ops, kv.Put(kv.Key(key), text))
	}
	put("gateway/clusters/up", map[string]any{"destinations": map[string]string{"a": w.up}})
	put("gateway/clusters/none", map[string]any{"destinations": map[string]any{}})
	for _, id := range rapid.SliceOfNDistinct(rapid.SampledFrom([]string{"a", "b", "c", "d", "e", "f"}), 1, 6, rapid.ID).Draw(t, "ids") {
		put("gateway/routes/"+id, w.route(t, id))
	}
	return ops
}

func (w randomTables) route(t *rapid.T, id string) map[string]any {
	r := map[string]any{}
	maybe := func(name string, values ...any) {
		if rapid.IntRange(0, 3).Draw(t, name+"?") == 0 {
			r[name] = rapid.SampledFrom(values).Draw(t, name)
		}
	}
	request, response := map[string]any{"X-Route": id}, map[string]any{"X-Answered": id}
	changes := map[string]any{"request": map[string]any{"set": request}, "response": map[string]any{"set": response}}
	if rapid.IntRange(0, 5).Draw(t, "regex?") == 0 {
		r["pathRegex"] = rapid.SampledFrom([]string{"/a/.*", "/[ab]", ".*;.*", "/a(%2F|/)b"}).Draw(t, "pathRegex")
	} else {
		r["path"] = rapid.SampledFrom([]string{"/{**r}", "/", "/a", "/a/{**r}", "/{x}", "/a/{x}", "/a/b", "/{x}/b/{**r}", "/a;x", "/A/b", "/~"}).Draw(t, "path")
	}
	maybe("hosts", []string{"h.test"}, []string{"*.test"}, []string{"*.h.test", "other"})
	maybe("order", -1, 1)
	maybe("methods", []string{"GET"}, []string{"POST", "HEAD"})
	maybe("clients", []string{"10.0.0.0/8"}, []string{"::/0", "10.1.0.0/16"})
	maybe("caseInsensitive", true)
	maybe("headers", []any{match("X-A", "value", "1")}, []any{match("x-a", "present", false)}, []any{match("X-A", "regex", "1|2"), match("X-B", "present", true)},
		[]any{match("X-Forwarded-Proto", "value", "http")}, []any{match("X-Forwarded-Host", "value", "h.test")})
	maybe("query", []any{match("q", "value", "1")}, []any{match("q", "present", true)}, []any{match("q", "present", false)}, []any{match("q", "values", []string{"1", "2"})})
	maybe("pathPolicy", map[string]any{"allow": []string{"encodedSlash", "pathParameter"}}, map[string]any{"allow": []string{"climb", "control", "backslash"}},
		map[string]any{"refuse": []string{"encodedSlash", "emptySegment"}}, map[string]any{"refuse": []string{"semicolon", "dotSegment"}})
	switch rapid.IntRange(0, 9).Draw(t, "kind") {
	case 0:
		r["redirect"] = map[string]any{"to": rapid.SampledFrom([]string{"/to", "https://to.test/x?y"}).Draw(t, "to")}
	case 1:
		r["respond"] = map[string]any{"status": rapid.SampledFrom([]int{200, 410, 204}).Draw(t, "status")}
	case 2:
		r["cluster"] = "none"
	case 3:
		r["backends"], r["fromTheFuture"] = []string{w.up}, 1
	case 4:
		r["backends"] = []string{w.down, w.up}
	case 5:
		r["cluster"], r["enabled"] = "up", false
	default:
		r["cluster"] = "up"
	}
	if r["redirect"] == nil && r["respond"] == nil {
		switch rapid.IntRange(0, 5).Draw(t, "change") {
		case 0:
			changes["query"] = map[string]any{"remove": []string{"q"}, "set": map[string]any{"s": "1"}}
		case 1:
			request["Host"] = "inner.test"
		case 2:
			r["rewrite"] = map[string]any{"regex": "a|%2F", "to": rapid.SampledFrom([]string{"", "/z", "$0$0", "/%2e"}).Draw(t, "rewrite")}
			if r["rewrite"].(map[string]any)["to"] == "" {
				delete(r["rewrite"].(map[string]any), "to")
			}
		case 3:
			r["pathPrefix"] = "/p%2Fq"
		case 4:
			changes["request"].(map[string]any)["remove"] = []string{"X-A", "X-Forwarded-Port"}
			changes["request"].(map[string]any)["append"] = map[string]any{"X-B": "added"}
		}
		r["transforms"] = changes
	} else {
		r["transforms"] = map[string]any{"response": changes["response"]}
	}
	return r
}

func match(name, how string, what any) map[string]any { return map[string]any{"name": name, how: what} }

// randomQuestion is a random request in two forms: as a client sends it, and as a question to Explain. client is
// the client's address.
type randomQuestion struct{ sent, asked, client string }

func randomRequest(t *rapid.T) randomQuestion {
	pick := func(name string, values ...string) string { return rapid.SampledFrom(values).Draw(t, name) }
	method := pick("method", "GET", "GET", "POST", "HEAD", "DELETE", "CONNECT")
	host := pick("host", "h.test", "x.h.test", "H.Test:81", "other", "nobody.example")
	path := ""
	for range rapid.IntRange(1, 4).Draw(t, "segments") {
		path += "/" + pick("segment", "a", "b", "A", "%61", "", ".", "..", "a%2Fb", "a%2fb", "b;x", "..;x", "a%3Bx", "%7E", "%00", "%zz", `\`, "ready", "%2e%2E", "a%2F..")
	}
	query := pick("query", "", "", "?", "?q=1", "?q=2&x=%2F", "?q=1&q=2", "?q=%zz", "?q=1;x", "?q", "?a=b")
	fields := pick("fields", "", "\nX-A: 1", "\nX-A: 2\nX-B: 1", "\nX-A: 1\nConnection: X-A", "\nX-Forwarded-Proto: https", "\nX_Forwarded_Host: h.test", "\nX-B: b\nX_A: u")
	return randomQuestion{
		method + " " + path + query + "\nHost: " + host + fields, method + " http://" + host + path + query + fields,
		pick("client", "10.1.2.3", "10.200.0.1", "192.0.2.1", "2001:db8::1"),
	}
}

// compare fails the test unless the response has the status and route that Explain predicts, and the backend
// received the predicted request.
func compare(t *rapid.T, sent string, e gateway.Explanation, got gatewaytest.Answer) {
	told := fmt.Sprintf("%q: Explain returned %+v; the response was %d %v %s", sent, e, got.StatusCode, got.Header, got.Body)
	var s gatewaytest.Seen
	forwarded := json.Unmarshal([]byte(got.Header.Get("X-Seen")), &s) == nil
	if !forwarded {
		if got.StatusCode != e.Status || e.Code != "" && !strings.HasPrefix(sent, "HEAD ") && !strings.Contains(got.Body, `"title":"`+e.Code+`"`) {
			t.Errorf("status: %s", told)
		}
		if want := e.Route; e.Code != "route_quarantined" && got.Header.Get("X-Answered") != want {
			t.Errorf("route %q answered: %s", got.Header.Get("X-Answered"), told)
		}
		if to := got.Header.Get("Location"); to != "" && !strings.HasSuffix(e.Detail, " "+to) {
			t.Errorf("location: %s", told)
		}
		return
	}
	if e.Status != 0 || e.Forward == nil || s.Backend != e.Route || got.Header.Get("X-Answered") != e.Route {
		t.Errorf("route %q: %s", s.Backend, told)
		return
	}
	if s.Target != e.Forward.Target || s.Host != e.Forward.Host || s.Method != e.Forward.Method {
		t.Errorf("backend got %s %s of %s: %s", s.Method, s.Target, s.Host, told)
	}
	has := http.Header{}
	for _, line := range e.Forward.Fields {
		name, value, _ := strings.Cut(line, ": ")
		has.Add(name, value)
	}
	for _, name := range []string{"X-Forwarded-For", "X-Forwarded-Proto", "X-Forwarded-Host", "X-Forwarded-Port", "X-Real-Ip", "X-Correlation-Id", "Via"} {
		if _, asked := has[name]; !asked {
			s.Header.Del(name) // added to every request
		}
	}
	s.Header.Del("Content-Length") // depends on the connection
	if diff := cmp.Diff(s.Header, has); diff != "" {
		t.Errorf("fields (-seen +explained):\n%s%s", diff, told)
	}
	taken := slices.IndexFunc(e.Candidates, func(c gateway.Candidate) bool { return c.State == "taken" })
	if taken < 0 || e.Candidates[taken].ID != e.Route {
		t.Errorf("candidates: %s", told)
	}
}
