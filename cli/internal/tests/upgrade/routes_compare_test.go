//go:build unix

package upgrade

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"grapevine/internal/testing/porttest"
	"grapevine/internal/testing/testseed"
	"grapevine/internal/testing/testutil"
)

const trialKey = "kkkkkkkkkkkkkkkkkkkkkkkkkkkkkkkk"

var trialClients = []string{"192.0.2.1", "192.0.2.2", "192.0.2.3"}

// trial is a gateway of the last release, and a node of today's program that has joined it as the manual says. Both read site.json.
type trial struct {
	*scenario
	programs  map[string]program // by the name of each node
	addresses map[string]string  // of their listeners http
	backends  []string
	login     string
	nodes     map[string]*node
}

func startTrial(t *testing.T) *trial {
	dir, err := os.MkdirTemp("", "trial") // the path of t.TempDir can be too long for a unix socket
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	s := &trial{
		scenario: &scenario{dir: dir}, programs: map[string]program{"old": oldProgram(t), "new": newProgram(t)},
		addresses: map[string]string{}, nodes: map[string]*node{},
	}
	for _, name := range []string{"shop", "blog"} {
		s.backends = append(s.backends, serve(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, name) }), nil))
	}
	s.login = serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Cookie") == "" {
			w.WriteHeader(http.StatusUnauthorized)
		}
	}), nil)
	s.write(t, "www/admin/x", "a file")
	s.writeSite(t, object{})
	var join []string
	for _, name := range []string{"old", "new"} {
		s.addresses[name] = porttest.Reserve(t)
		flags := []string{"--data-dir", name, "--http", s.addresses[name], "--listener", "internal=http://127.0.0.1:0", "--config", "site.json"}
		if s.nodes[name], err = s.programs[name].launch(t, s.scenario, name, append(flags, join...)...); err != nil {
			t.Fatal(err)
		}
		join = []string{"--join", strings.TrimSpace(s.must(t, "old", "token", "join", "--role", "edge"))}
	}
	return s
}

func (s *trial) writeSite(t *testing.T, routes object) {
	consumer := object{"keys": []string{fmt.Sprintf("%x", sha256.Sum256([]byte(trialKey)))}, "routes": []string{"*"}}
	s.write(t, "site.json", compact(object{
		"routes": routes, "consumers": object{"ann": consumer}, "config": object{"headers": object{"trustedProxies": []string{"loopback"}}},
	}))
}

func (s *trial) on(name string, args ...string) []string {
	return append(args, "--addr", "unix://"+filepath.Join(s.dir, name+".sock"))
}

func (s *trial) must(t *testing.T, name string, args ...string) string {
	out, err := s.programs[name].execute(s.scenario, s.on(name, args...)...)
	if err != nil {
		t.Fatalf("%s: %v: %v", name, args, err)
	}
	return out
}

// randomRoutes returns a site whose routes often overlap.
func (s *trial) randomRoutes(v *values) object {
	routes := object{}
	for i := range 3 + v.IntN(4) {
		path := pick(v, "", "", "/admin", "/admin", "/admin/db", "/v2")
		r := object{"path": path + "/{**rest}", "backends": []string{pick(v, s.backends[0], s.backends[0], s.backends[1])}}
		add := func(probability float64, field string, value any) {
			if v.chance(probability) {
				r[field] = value
			}
		}
		add(0.7, "hosts", pick(v, []string{"a.test"}, []string{"a.test"}, []string{"a.test", "b.test"}, []string{"*.w.test"}, []string{"acme.w.test"}))
		add(0.25, "credentials", object{"apiKey": object{}})
		add(0.15, "forwardAuth", object{"url": s.login})
		add(0.25, "ipAllowList", []string{pick(v, "192.0.2.2", "192.0.2.3")})
		add(0.08, "clients", []string{"192.0.2.2"})
		add(0.15, "allowAnonymous", true)
		add(0.05, "enabled", false)
		add(0.08, "listeners", []string{"internal"})
		switch {
		case v.chance(0.1):
			delete(r, "backends")
			r["static"] = object{"directory": pick(v, "www", "www/admin")}
		case path == "/v2":
			r["pathRemovePrefix"] = path
		case path != "" && v.chance(0.1):
			r = object{"path": path, "respond": object{"status": 403}}
		case path != "":
			add(0.2, "path", path)
		}
		routes[fmt.Sprint("r", i)] = r
	}
	return routes
}

// outcomes returns what callers with different credentials and addresses get for a request.
func (s *trial) outcomes(t *testing.T, name, host, path string) (all []string) {
	for _, caller := range []string{"", "key", "cookie", "key cookie"} {
		for _, client := range trialClients {
			r, err := http.NewRequest(http.MethodGet, "http://"+s.addresses[name]+path, nil)
			if err != nil {
				t.Fatal(err)
			}
			r.Host, r.Header = host, http.Header{"X-Forwarded-For": {client}}
			if strings.Contains(caller, "key") {
				r.Header.Set("X-API-Key", trialKey)
			}
			if strings.Contains(caller, "cookie") {
				r.Header.Set("Cookie", "a=b")
			}
			all = append(all, servedBody(t, r))
		}
	}
	return all
}

// servedBody returns the body of a response with the status 200, and "refused" for any other.
func servedBody(t *testing.T, r *http.Request) string {
	response, err := http.DefaultTransport.RoundTrip(r)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode != http.StatusOK {
		return "refused"
	}
	return string(body)
}

// routeOf returns the route that gets the request of a client on the new node.
func (s *trial) routeOf(t *testing.T, place [2]string, client string) string {
	response, err := s.nodes["new"].api.Get("http://agent/v1/routes/explain?client=" + client + "&url=" + url.QueryEscape(place[0]+place[1]))
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	var e struct{ Route string }
	if err := json.NewDecoder(response.Body).Decode(&e); err != nil {
		t.Fatal(err)
	}
	return e.Route
}

// row is a difference that agent routes compare lists.
type row struct {
	URL, Host, Remedy string
	Here              struct{ Route string }
}

func (s *trial) compared(t *testing.T) (rows []row) {
	out, err := s.programs["new"].command(s.scenario, s.on("new", "routes", "compare", "old", "-o", "json")...).Output()
	if json.Unmarshal(out, &rows) != nil || (err == nil) != (len(rows) == 0) {
		t.Fatalf("agent routes compare: %v: %s", err, out)
	}
	return rows
}

func (s *trial) load(t *testing.T, routes object) {
	s.writeSite(t, routes)
	s.must(t, "old", "reload")
	s.must(t, "new", "reload")
}

// survey returns the outcomes of many requests on a node, by their host and path.
func (s *trial) survey(t *testing.T, name string) map[[2]string][]string {
	all := map[[2]string][]string{}
	for _, host := range []string{"other.test", "a.test", "b.test", "x.w.test", "acme.w.test"} {
		for _, path := range []string{"/x", "/admin", "/admin/x", "/admin/db/x", "/admin/chat", "/v2/x", "/v2/admin/x", "/v2/admin/db/x"} {
			all[[2]string{host, path}] = s.outcomes(t, name, host, path)
		}
	}
	return all
}

var (
	advisedCopy   = regexp.MustCompile(`a copy of route "(\w+)" with path=([^ ,]+)(?:, static.removePrefix=(\S+))? and (\w+)`)
	advisedField  = regexp.MustCompile(`give route "(\w+)" allowAnonymous`)
	advisedChecks = regexp.MustCompile(`beside the checks of route "(\w+)"`)
)

// follow returns the routes after the remedy of a row, or nil if that has no exception that a file can have.
func follow(routes object, d row) object {
	routes = maps.Clone(routes)
	var r object
	if found := advisedField.FindStringSubmatch(d.Remedy); found != nil {
		r = maps.Clone(routes[found[1]].(object))
		r["allowAnonymous"], routes[found[1]] = true, r
	} else if found := advisedCopy.FindStringSubmatch(d.Remedy); found != nil && d.Host != "" && routes[found[1]] != nil {
		r = maps.Clone(routes[found[1]].(object))
		r["hosts"], r["path"], r[found[4]], routes["the-copy"] = []string{d.Host}, found[2], true, r
		if found[3] != "" {
			r["static"] = object{"directory": r["static"].(object)["directory"], "removePrefix": found[3]}
		}
	} else {
		return nil
	}
	if found := advisedChecks.FindStringSubmatch(d.Remedy); found != nil {
		for _, field := range []string{"credentials", "forwardAuth", "ipAllowList", "clients"} {
			if value := routes[found[1]].(object)[field]; value != nil {
				r[field] = value
			}
		}
	}
	return routes
}

func TestRoutesCompareNamesEveryRouteWhoseRequestsChange(t *testing.T) {
	testutil.Slow(t)
	s := startTrial(t)
	s.nodes["old"].announce(t, object{"routeId": "chat", "hosts": []string{"a.test"}, "path": "/admin/chat/{**rest}", "address": s.backends[1]})
	testutil.Eventually(t, "the new node has the service", func() bool { return s.routeOf(t, [2]string{"a.test", "/admin/chat"}, trialClients[0]) == "chat" })
	if rows := s.compared(t); len(rows) > 0 {
		t.Errorf("without any check, it lists %v", rows)
	}
	for seed := range testseed.Each(t, 30) {
		routes := s.randomRoutes(&values{Rand: rand.New(rand.NewPCG(seed, 0))})
		s.load(t, routes)
		rows, before := s.compared(t), s.survey(t, "old")
		for place, after := range s.survey(t, "new") {
			for i := range after {
				if before[place][i] == after[i] {
					continue
				}
				route := s.routeOf(t, place, trialClients[i%len(trialClients)])
				if !slices.ContainsFunc(rows, func(d row) bool { return d.Here.Route == route }) {
					t.Fatalf("seed %d: %s changes from %v to %v, but %s is not in %v\n%s", seed, place, before[place], after, route, rows, compact(routes))
				}
			}
		}
		if at := slices.IndexFunc(rows, func(d row) bool { return follow(routes, d) != nil }); at >= 0 {
			s.wantHarmless(t, routes, rows[at])
		}
	}
}

// wantHarmless follows the remedy of a row. On the last release, a stranger must then get the same for the row's request as before.
func (s *trial) wantHarmless(t *testing.T, routes object, d row) {
	sample, err := url.Parse(d.URL)
	if err != nil {
		t.Fatal(err)
	}
	before := s.outcomes(t, "old", sample.Host, sample.Path)
	s.load(t, follow(routes, d))
	after := s.outcomes(t, "old", sample.Host, sample.Path)
	for i := 0; i < len(before); i += len(trialClients) { // the first client is in no list
		if before[i] != after[i] {
			t.Fatalf("%s changes from %v to %v after %q\n%s", d.URL, before, after, d.Remedy, compact(routes))
		}
	}
}
