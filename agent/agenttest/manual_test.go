package agenttest_test

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"grapevine/agent/agenttest"
	"grapevine/gateway"
	"grapevine/gateway/certs/certstest"
	"grapevine/gateway/exchange"
	"grapevine/gateway/spec"
	"grapevine/internal/testing/testutil"
)

// What an example of the README, the recipes or the guides closes stays closed beside a service with a host, or one with a
// narrower path, also with a merged timeout. The example is in a file or in the store, and comes before or after the service.
func TestExamplesStayClosed(t *testing.T) {
	testutil.Slow(t)
	found := closingExamples(t)
	if len(found) < 20 {
		t.Errorf("found only %d examples that close a path", len(found))
	}
	for _, example := range found {
		t.Run(example.place, func(t *testing.T) {
			t.Parallel()
			e := startExample(t, example.file)
			for _, closed := range e.closedRequests() {
				withHost := exampleService{"/{**rest}", []string{closed.host}}
				narrower := exampleService{closed.path, closed.routeHosts}
				for _, service := range []exampleService{withHost, narrower} {
					for _, stored := range []bool{false, true} {
						e.part(func() { e.closeThenAnnounce(closed, service, stored) })
						e.part(func() { e.announceThenClose(closed, service, stored) })
					}
				}
			}
		})
	}
}

// exampleNode is a node for one example.
type exampleNode struct {
	*scenario
	example exampleFile
}

// closedRequest is a stranger's request that an example rejects.
type closedRequest struct {
	host, path string
	routeHosts []string
}

type exampleService struct {
	path  string
	hosts []string
}

// exampleServiceID comes before the ids of the examples, and so wins among routes of equal rank.
const exampleServiceID = "0-service"

func startExample(t *testing.T, file exampleFile) *exampleNode {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("X-Forwarded-Method") != "" { // it is asked as an authentication service
			w.WriteHeader(http.StatusUnauthorized)
		}
	}))
	t.Cleanup(server.Close)
	s := &site{t: t, file: filepath.Join(t.TempDir(), "gateway.json"), backend: server.URL}
	e := &exampleNode{scenario: &scenario{site: s, Rand: rand.New(rand.NewPCG(1, 1))}}
	e.example = e.localCopy(file)
	s.write(s.file, e.text(e.withoutExample()))
	c := agenttest.Config(t, 1)
	c.ConfigFiles = []string{s.file}
	for _, value := range e.example.Routes {
		for _, step := range routeFrom(value).Steps {
			c.Steps = append(c.Steps, gateway.StepFactory{Name: string(step.Name), New: func(json.RawMessage) (exchange.Step, error) {
				return refusingStep.New([]byte(`{"status":403}`))
			}})
		}
	}
	s.nodes = []*agenttest.Node{agenttest.Run(t, c)}
	t.Cleanup(http.DefaultClient.CloseIdleConnections)
	return e
}

var (
	serverAddress = regexp.MustCompile(`https?://[^/"]+`)
	secretName    = regexp.MustCompile(`"secret:([^"]+)"`)
)

// localCopy returns an example in which all servers are the test's backend, with the keys that the example leaves out.
func (e *exampleNode) localCopy(shown exampleFile) exampleFile {
	if len(shown.Routes) == 0 {
		shown.Routes = map[string]object{"any": anyRoute()}
	}
	text := serverAddress.ReplaceAllString(e.text(shown), e.backend)
	text = strings.NewReplacer(`"authority":`, `"requireHttpsMetadata":false,"authority":`, `"certs:`, `"secret:`).Replace(text)
	f := exampleFile{Config: object{}, Clusters: object{}, Secrets: object{}, Listeners: object{}}
	if err := json.Unmarshal([]byte(text), &f); err != nil {
		e.t.Fatal(err)
	}
	delete(f.Config, "acme")
	delete(f.Config, "identity")
	if https, ok := f.Config["https"].(object); ok {
		delete(https, "redirect") // it would hide whether a path is closed
	}
	maps.Copy(f.Config, e.withoutExample().Config)
	for _, name := range secretName.FindAllStringSubmatch(text, -1) {
		f.Secrets[name[1]] = strings.Repeat("k", 64)
		if strings.Contains(text, `"ca":`+name[0]) {
			f.Secrets[name[1]] = string(certstest.NewAuthority(e.t, "CA").CertPEM())
		}
	}
	for _, value := range f.Routes {
		if value["backends"] != nil {
			value["backends"] = []string{e.backend}
		}
		r := routeFrom(value)
		for _, name := range slices.DeleteFunc(r.Listeners, spec.ListenerName.IsDefault) {
			f.Listeners[string(name)] = "http://127.0.0.1:0"
		}
		for _, id := range []spec.ClusterID{r.Cluster, cmp.Or(r.ForwardAuth, new(spec.ForwardAuth)).Cluster} {
			if id != "" {
				f.Clusters[string(id)] = object{"destinations": object{"a": e.backend}}
			}
		}
	}
	return f
}

func (e *exampleNode) withoutExample() exampleFile {
	return exampleFile{Listeners: e.example.Listeners, Config: object{"announce": object{"linger": "1ms"}}}
}

// part undoes all that play has done.
func (e *exampleNode) part(play func()) {
	e.history, e.undo = nil, nil
	e.run(func(*scenario) { play() })
}

func (e *exampleNode) text(f exampleFile) string {
	text, err := json.Marshal(f)
	if err != nil {
		e.t.Fatal(err)
	}
	return string(text)
}

func (e *exampleNode) reload(f exampleFile) {
	e.write(e.file, e.text(f))
	if err := e.nodes[0].Reload(); err != nil {
		e.t.Fatal(err)
	}
}

// apply loads the example. With stored, its routes are written to the store.
func (e *exampleNode) apply(stored bool) {
	file := e.example
	if stored {
		file.Routes = nil
	}
	e.note("file %s", e.text(file))
	e.reload(file)
	e.undo = append(e.undo, func() { e.reload(e.withoutExample()) })
	if stored {
		for _, id := range slices.Sorted(maps.Keys(e.example.Routes)) {
			e.set("gateway/routes/"+id, e.example.Routes[id])
		}
	}
}

var pathParameter = regexp.MustCompile(`\{[^}]*\}`)

// closedRequests tries a request for each route of the example, and returns those that are rejected.
func (e *exampleNode) closedRequests() (closed []closedRequest) {
	e.part(func() {
		e.apply(false)
		for _, id := range slices.Sorted(maps.Keys(e.example.Routes)) {
			r := routeFrom(e.example.Routes[id])
			if r.Path == "" {
				e.t.Fatalf("route %s: this test can't make a request for a pathRegex yet", id)
			}
			q := closedRequest{host: "site.test", path: pathParameter.ReplaceAllString(string(r.Path), "x")}
			if r.CaseInsensitive {
				q.path = strings.ToUpper(q.path)
			}
			if len(r.Hosts) > 0 {
				q.host = strings.Replace(string(r.Hosts[0]), "*", "x", 1)
				q.routeHosts = []string{q.host}
			}
			if status := e.status(q); status/100 == 4 {
				closed = append(closed, q)
			} else if closesPath(r) {
				e.t.Errorf("route %s: a stranger gets %d for %s", id, status, q.path)
			}
		}
	})
	if len(closed) == 0 {
		e.t.Error("the example rejects no request")
	}
	return closed
}

func (e *exampleNode) closeThenAnnounce(q closedRequest, service exampleService, stored bool) {
	e.apply(stored)
	e.startService(service)
	e.wantClosed(q)
	e.merge(object{"timeout": "2m"})
	e.wantClosed(q)
}

func (e *exampleNode) announceThenClose(q closedRequest, service exampleService, stored bool) {
	e.startService(service)
	patch := object{"timeout": "2m"}
	if stored { // the write of a guard is refused if it would end an announced route, and advises this
		patch["cluster"] = exampleServiceID
	}
	if e.merge(patch).refused() || e.status(q) != http.StatusOK {
		e.t.Fatalf("without the example, the adjusted service must get %s\n%s", q.path, strings.Join(e.history, "\n"))
	}
	e.apply(stored)
	e.wantClosed(q)
}

func (e *exampleNode) startService(service exampleService) {
	e.undo = append(e.undo, func() { e.awaitRoute(exampleServiceID, false) })
	e.announce(exampleServiceID, service.path, service.hosts...)
}

func (e *exampleNode) merge(patch object) outcome {
	return e.try(e.nodes[0], "PATCH", "gateway/routes/"+exampleServiceID, patch, "")
}

func (e *exampleNode) wantClosed(q closedRequest) {
	if status := e.status(q); status < 400 {
		e.t.Fatalf("a stranger gets %d for %s%s after\n%s", status, q.host, q.path, strings.Join(e.history, "\n"))
	}
}

func (e *exampleNode) status(q closedRequest) int {
	r, err := http.NewRequestWithContext(e.t.Context(), "GET", fmt.Sprint("http://", e.nodes[0].Addresses()["http"], q.path), nil)
	if err != nil {
		e.t.Fatal(err)
	}
	r.Host = q.host
	response, err := http.DefaultTransport.RoundTrip(r) // it follows no redirect
	if err != nil {
		e.t.Fatal(err)
	}
	response.Body.Close()
	return response.StatusCode
}
