package agenttest_test

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"grapevine/agent"
	"grapevine/agent/agenttest"
	"grapevine/agent/api"
	"grapevine/agent/kubernetes/kuberoutes"
	"grapevine/gateway"
	"grapevine/internal/testing/porttest"
	"grapevine/internal/testing/testutil"
)

// apiServer lists and watches objects in the namespace team. It accepts all writes, and ignores them.
type apiServer struct {
	down atomic.Bool // new requests fail

	mu      sync.Mutex // guards the fields below
	objects map[string]map[string]object
	log     []watchEvent
	changed chan struct{}
}

type watchEvent struct {
	resource string
	Type     string `json:"type"`
	Object   object `json:"object"`
}

// startAPIServer sets KUBECONFIG. The server has an IngressClass, and the Service web for a backend.
func startAPIServer(t *testing.T, backend string) *apiServer {
	s := &apiServer{objects: map[string]map[string]object{}, changed: make(chan struct{})}
	listening := httptest.NewServer(s)
	t.Cleanup(listening.Close)
	file := filepath.Join(t.TempDir(), "kubeconfig")
	config := `{current-context: c, contexts: [{name: c, context: {cluster: c}}], clusters: [{name: c, cluster: {server: "` + listening.URL + `"}}]}`
	if err := os.WriteFile(file, []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("KUBECONFIG", file)
	at := netip.MustParseAddrPort(strings.TrimPrefix(backend, "http://"))
	s.put("ingressclasses", "grapevine", object{"spec": object{"controller": kuberoutes.Controller}})
	s.put("services", "web", object{"spec": object{"ports": []object{{"name": "http", "port": 80}}}})
	s.put("endpointslices", "web", object{
		"metadata": object{"labels": object{"kubernetes.io/service-name": "web"}}, "addressType": "IPv4",
		"ports": []object{{"name": "http", "port": at.Port()}}, "endpoints": []object{{"addresses": []string{at.Addr().String()}}},
	})
	return s
}

// put deletes the object if o is nil.
func (s *apiServer) put(resource, name string, o object) {
	s.mu.Lock()
	defer s.mu.Unlock()
	meta, e := object{"name": name, "resourceVersion": strconv.Itoa(len(s.log) + 1)}, watchEvent{resource, "MODIFIED", o}
	if resource != "ingressclasses" {
		meta["namespace"] = "team"
	}
	if s.objects[resource] == nil {
		s.objects[resource] = map[string]object{}
	}
	if s.objects[resource][name] = o; o == nil {
		delete(s.objects[resource], name)
		e.Type, e.Object = "DELETED", object{}
	}
	more, _ := o["metadata"].(object)
	maps.Copy(meta, more)
	e.Object["metadata"], s.log = meta, append(s.log, e)
	close(s.changed)
	s.changed = make(chan struct{})
}

func (s *apiServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	resource, out := path.Base(r.URL.Path), json.NewEncoder(w)
	next, _ := strconv.Atoi(r.URL.Query().Get("resourceVersion"))
	if s.down.Load() {
		w.WriteHeader(http.StatusServiceUnavailable)
		return
	}
	if resource == "gateway.networking.k8s.io" { // a kind that discovery lacks is still listed
		w.WriteHeader(http.StatusNotFound)
		return
	}
	for r.Context().Err() == nil {
		s.mu.Lock()
		log, changed, items := s.log, s.changed, slices.Collect(maps.Values(s.objects[resource]))
		s.mu.Unlock()
		if !r.URL.Query().Has("watch") {
			_ = out.Encode(object{"metadata": object{"resourceVersion": strconv.Itoa(len(log))}, "items": items})
			return
		}
		for ; next < len(log); next++ {
			if log[next].resource == resource {
				_ = out.Encode(log[next])
			}
		}
		w.(http.Flusher).Flush()
		select {
		case <-changed:
		case <-r.Context().Done():
		}
	}
}

func ingress(host, pathType, path string) object {
	return object{"spec": object{"ingressClassName": "grapevine", "rules": []object{{"host": host, "http": object{"paths": []object{{
		"path": path, "pathType": pathType, "backend": object{"service": object{"name": "web", "port": object{"number": 80}}},
	}}}}}}}
}

// awaitIngress waits until the node has a route of an Ingress, which it returns, or until it has none.
func awaitIngress(n *agenttest.Node, name string, present bool) (found gateway.RouteStatus) {
	n.Await("the routes of Ingress "+name, func() bool {
		var list struct{ Routes []gateway.RouteStatus }
		n.MustCall("GET", "/v1/routes", nil, &list)
		i := slices.IndexFunc(list.Routes, func(r gateway.RouteStatus) bool { return r.ManagedBy == "Ingress team/"+name })
		if i >= 0 {
			found = list.Routes[i]
		}
		return i >= 0 == present
	})
	return found
}

// The controller runs on an edge.
func TestOwnershipOfGeneratedKeys(t *testing.T) {
	testutil.Extended(t)
	backend := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer backend.Close()
	kubernetes := startAPIServer(t, backend.URL)
	n := agenttest.Run(t, agenttest.Config(t, 1))
	config := agenttest.Config(t, 2)
	config.Join, config.KubernetesController = []string{n.Token("edge")}, true
	edge := agenttest.Run(t, config)
	wantStatus := func(path string, want int) {
		t.Helper()
		if got, body := n.Get(path); got != want {
			t.Errorf("%s: got %d %s, want %d", path, got, body, want)
		}
	}
	revision := func() string {
		var list struct{ Rev string }
		n.MustCall("GET", "/v1/routes", nil, &list)
		return list.Rev
	}
	kubernetes.put("ingresses", "old", ingress("", "Prefix", "/old"))
	awaitIngress(n, "old", true)
	earlier := revision()
	kubernetes.put("ingresses", "old", nil)
	kubernetes.put("ingresses", "shop", ingress("", "Prefix", "/shop"))
	key := "gateway/routes/" + awaitIngress(n, "shop", true).ID
	n.Await("the instance", func() bool { status, _ := n.Get("/shop"); return status == 200 })

	own := object{"path": "/own", "respond": object{}}
	for _, c := range []struct {
		method, path string
		body         any
		want         string
	}{
		{"PUT", "/v1/kv/" + key, own, "Ingress team/shop"},
		{"PATCH", "/v1/kv/" + key, object{"managedBy": nil}, "Ingress team/shop"},
		{"DELETE", "/v1/kv/" + key, nil, "Ingress team/shop"},
		{"DELETE", "/v1/kv/gateway/routes?recurse=1", nil, "Ingress team/shop"},
		{"POST", "/v1/txn", object{"else": []object{{"delete": object{"key": key}}}}, "Ingress team/shop"},
		{"PUT", "/v1/kv/gateway/routes/own", object{"managedBy": "x", "path": "/own", "respond": object{}}, "only the Kubernetes controller"},
		{"POST", "/v1/announce", object{"managedBy": "x", "routeId": "a", "instanceId": "a", "path": "/a", "address": backend.URL}, "only the Kubernetes controller"},
		{"DELETE", "/v1/kv/gateway/controller", nil, "controller"},
		{"DELETE", "/v1/generated", nil, "without --kubernetes-controller"},
	} {
		var answer json.RawMessage
		if status, err := n.Call(c.method, c.path, c.body, &answer); status < 400 || !strings.Contains(fmt.Sprint(string(answer), err), c.want) {
			t.Errorf("%s %s: got %d %s %v, want %q", c.method, c.path, status, answer, err, c.want)
		}
	}

	var entry struct{ Value struct{ Cluster string } }
	n.MustCall("GET", "/v1/kv/"+key+"?detail=1", nil, &entry)
	n.Set("gateway/routes/own", `{"path":"/own","cluster":"`+entry.Value.Cluster+`"}`, "all")
	wantStatus("/own", 200)
	n.Set("gateway/clusters/own", `{"destinations":{"a":"http://`+porttest.Reserve(t)+`"},"resilience":{"circuitBreaker":{"failureThreshold":1,"minimumThroughput":1}}}`, "all")
	n.Set("gateway/routes/failing", `{"path":"/shop/failing","cluster":"own","order":-1000000}`, "all")
	n.Await("the breaker opens", func() bool { _, body := n.Get("/shop/failing"); return strings.Contains(body, "circuit_open") })
	wantStatus("/shop", 200)
	n.Set("gateway/config/edge", `{"permitLimit":1,"window":"1h"}`, "all")
	n.Await("the limit applies", func() bool { status, _ := n.Get("/shop"); return status == 429 })
	n.MustCall("DELETE", "/v1/kv/gateway/config/edge", nil, nil)
	n.Set("gateway/maintenance/"+entry.Value.Cluster, `{"enabled":true}`, "all")
	wantStatus("/shop", 503)

	var restored struct{ Changes []struct{ Key string } }
	if n.MustCall("POST", "/v1/rollback?wait=all&to="+earlier, object{}, &restored); len(restored.Changes) != 3 {
		t.Errorf("the rollback changes %v, want only the operator's keys", restored.Changes)
	}
	n.MustCall("DELETE", "/v1/kv/gateway/maintenance/"+entry.Value.Cluster, nil, nil) // a rollback leaves it
	wantStatus("/shop", 200)
	wantStatus("/old", 404)

	// The leader rejects the deletion of the cluster, and the controller on the edge deletes the rest.
	n.Set("gateway/routes/own", `{"path":"/own","cluster":"`+entry.Value.Cluster+`"}`, "all")
	kubernetes.put("ingresses", "shop", nil)
	awaitIngress(n, "shop", false)
	wantStatus("/own", 200)
	n.MustCall("DELETE", "/v1/kv/gateway/routes/own", nil, nil)
	kubernetes.put("ingresses", "shop", ingress("", "Prefix", "/shop"))
	awaitIngress(n, "shop", true)

	edge.Stop()
	n.Await("the generated keys are deleted", func() bool { status, _ := n.Call("DELETE", "/v1/generated", nil, nil); return status == 200 })
	wantStatus("/shop", 404)
	testutil.Contains(t, edge.Log(), "runs the Kubernetes controller")
}

func TestNewClusterIsReadyAfterItsFirstList(t *testing.T) {
	testutil.Extended(t)
	kubernetes := startAPIServer(t, "http://127.0.0.1:1")
	kubernetes.down.Store(true)
	config := agenttest.Config(t, 1)
	config.KubernetesController = true
	n := agenttest.Run(t, config)
	config = agenttest.Config(t, 2)
	config.Join = []string{n.Token("edge")}
	edge := agenttest.Run(t, config)
	await := func(n *agenttest.Node, alarm bool, waiting string) {
		t.Helper()
		n.Await(fmt.Sprintf("alarm %v, waiting for %q", alarm, waiting), func() bool {
			var s api.Status
			_, err := n.Call("GET", "/v1/status", nil, &s)
			return err == nil && len(s.ControllerAlarms) > 0 == alarm && s.Ready == (waiting == "") && strings.Contains(s.Waiting, waiting)
		})
	}
	await(n, true, "Kubernetes controller")
	await(edge, true, "Kubernetes controller")

	kubernetes.down.Store(false) // it has no Ingress
	await(n, false, "")
	await(edge, false, "")

	kubernetes.down.Store(true)
	n.Stop()
	await(n.Again(), true, "")
}

func TestKubernetesFlags(t *testing.T) {
	for want, change := range map[string]func(*agent.Config){
		"--kubernetes-addresses":        func(c *agent.Config) { c.KubernetesAddresses = []string{"10.0.0.0/33"} },
		"without a port":                func(c *agent.Config) { c.KubernetesController, c.KubernetesPublish = true, []string{"a.test:80"} },
		"needs --kubernetes-controller": func(c *agent.Config) { c.KubernetesPublishService = "a/b" },
		"and a path":                    func(c *agent.Config) { c.KubernetesController, c.KubernetesControllerName = true, "example.com" },
		"a domain in lower case":        func(c *agent.Config) { c.KubernetesController, c.KubernetesControllerName = true, "Example.com/a" },
		"at most 250": func(c *agent.Config) {
			c.KubernetesController, c.KubernetesControllerName = true, "a/"+strings.Repeat("b", 249)
		},
		"NAMESPACE/NAME": func(c *agent.Config) { c.KubernetesController, c.KubernetesPublishService = true, "a/b/c" },
	} {
		config := agenttest.Config(t, 1)
		change(&config)
		testutil.ErrorContains(t, agent.New(config, io.Discard).Open(t.Context()), want)
	}
	config := agenttest.Config(t, 1)
	config.KubernetesAddresses = []string{"127.0.0.1/32"}
	n, address := agenttest.Run(t, config), porttest.Reserve(t)
	n.Set("gateway/listeners/a", `{"address":"http://`+address+`"}`, "all")
	n.Await("the listener", func() bool { return n.Addresses()["a"] == address })
}
