package controller

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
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
	"testing"
	"time"

	"grapevine/agent/kubernetes/kube"
	"grapevine/agent/kubernetes/kuberoutes"
	"grapevine/agent/secrets"
	"grapevine/gateway"
	"grapevine/gateway/spec"
	"grapevine/kv"
	"grapevine/kv/consensus"
)

// thing is a resource that lists its keys.
type thing struct {
	kuberoutes.Head
	Keys        map[string]json.RawMessage
	Warning     string
	Relaxations []string
	Status      string
}

var (
	things = &kuberoutes.Kind{Name: "Thing", APIVersion: "gateway.networking.k8s.io/v1", Resource: "things", Older: []string{"v1beta1"}, New: func() kuberoutes.Object { return new(thing) }}
	kinds  = []*kuberoutes.Kind{kuberoutes.Services, things}
)

// translateAll gives a rejected thing a route with its name that responds with 503.
func translateAll(in kuberoutes.Input) (out kuberoutes.Output) {
	for _, o := range kuberoutes.ByAge[*thing](in.Objects, things) {
		ref, keys, status := kuberoutes.RefOf(things, o), o.Keys, strings.Join(append([]string{"accepted"}, in.Published...), " ")
		if reason := in.Rejected[ref]; reason != "" {
			keys, status = map[string]json.RawMessage{"routes/" + ref.Name: []byte(`{"path":"/` + ref.Name + `","respond":{"status":503}}`)}, reason
		}
		for key, value := range keys {
			d, _ := spec.Decode("gateway/"+key, append([]byte(`{"managedBy":"`+ref.String()+`",`), value[1:]...), spec.FormJSON)
			out.Keys = append(out.Keys, kuberoutes.Key{Key: d.Key, Value: d.Value, Owner: ref})
		}
		if o.Status != status {
			out.Statuses = append(out.Statuses, kuberoutes.Status{Kind: things, Object: o, Status: status})
		}
		out.Relaxations = append(out.Relaxations, o.Relaxations...)
		if o.Warning != "" {
			out.Events = append(out.Events, kuberoutes.Event{Kind: things, Object: o, Reason: "Odd", Message: o.Warning})
		}
	}
	return out
}

// server is an API server for things and Services.
type server struct {
	config string // the path of its kubeconfig

	mu      sync.Mutex // guards the fields below
	objects map[string]map[string]object
	log     []logged
	changed chan struct{}
	refuse  map[string]int      // the status for a resource, or for "status"
	version string              // in which things are served; "": not at all
	hidden  bool                // discovery doesn't list things
	lists   map[string][]string // the field selectors of the requests for each resource's list
	events  []string            // the names in all requests to create one
}

type logged struct {
	resource string
	event    []byte
}

func newServer(t *testing.T) *server {
	s := &server{objects: map[string]map[string]object{"things": {}, "services": {}}, changed: make(chan struct{}), refuse: map[string]int{}, version: "v1", lists: map[string][]string{}}
	listening := httptest.NewServer(s)
	t.Cleanup(listening.Close)
	s.config = filepath.Join(t.TempDir(), "kubeconfig")
	config := `{current-context: c, contexts: [{name: c, context: {cluster: c}}], clusters: [{name: c, cluster: {server: "` + listening.URL + `"}}]}`
	if err := os.WriteFile(s.config, []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	return s
}

func (s *server) with(do func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	do()
	close(s.changed)
	s.changed = make(chan struct{})
}

func (s *server) record(resource, kind, name string, o object) {
	o["metadata"] = object{"name": name, "namespace": "shop", "uid": name, "resourceVersion": strconv.Itoa(len(s.log) + 1)}
	event, _ := json.Marshal(object{"type": kind, "object": o})
	if s.log, s.objects[resource][name] = append(s.log, logged{resource, event}), o; kind == "DELETED" {
		delete(s.objects[resource], name)
	}
}

func (s *server) put(resource, name, fields string) {
	var o object
	if err := json.Unmarshal([]byte(fields), &o); err != nil {
		panic(err)
	}
	s.with(func() { s.record(resource, "MODIFIED", name, o) })
}

func (s *server) delete(name string) {
	s.with(func() { s.record("things", "DELETED", name, object{}) })
}

func (s *server) status(name string) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	status, _ := s.objects["things"][name]["status"].(string)
	return status
}

func (s *server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	resource := path.Base(r.URL.Path)
	body, _ := io.ReadAll(r.Body)
	if r.URL.Query().Has("watch") {
		s.watch(w, r, resource)
		return
	}
	s.with(func() {
		s.lists[resource] = append(s.lists[resource], r.URL.Query().Get("fieldSelector"))
		switch {
		case s.refuse[resource] != 0:
			w.WriteHeader(s.refuse[resource])
		case resource == customGroup && s.version != "" && !s.hidden:
			fmt.Fprintf(w, `{"versions":[{"version":%q}]}`, s.version)
		case !s.serves(r):
			w.WriteHeader(http.StatusNotFound)
		case resource == s.version:
			fmt.Fprint(w, `{"resources":[{"name":"things"},{"name":"things/status"}]}`)
		case resource == "events":
			var event kuberoutes.Head
			_ = json.Unmarshal(body, &event)
			s.events = append(s.events, event.Metadata.Name)
		case resource == "status":
			var patch []struct{ Value any }
			_ = json.Unmarshal(body, &patch)
			name := path.Base(path.Dir(r.URL.Path))
			if o := s.objects["things"][name]; o != nil && o["metadata"].(object)["resourceVersion"] == patch[0].Value {
				o["status"] = patch[1].Value
				s.record("things", "MODIFIED", name, o)
			} else {
				w.WriteHeader(http.StatusConflict)
			}
		default:
			_ = json.NewEncoder(w).Encode(object{"metadata": object{"resourceVersion": strconv.Itoa(len(s.log))}, "items": slices.Collect(maps.Values(s.objects[resource]))})
		}
	})
}

func (s *server) serves(r *http.Request) bool {
	return !strings.Contains(r.URL.Path, customGroup) || strings.HasPrefix(r.URL.Path+"/", "/apis/"+customGroup+"/"+s.version+"/")
}

// listed returns the number of requests for a list.
func (s *server) listed(resource string) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.lists[resource])
}

func (s *server) watch(w http.ResponseWriter, r *http.Request, resource string) {
	next, _ := strconv.Atoi(r.URL.Query().Get("resourceVersion"))
	for {
		s.mu.Lock()
		log, changed, refused := s.log, s.changed, s.refuse[resource]
		if !s.serves(r) {
			refused = http.StatusNotFound
		}
		s.mu.Unlock()
		if refused != 0 {
			fmt.Fprintf(w, `{"type":"ERROR","object":{"code":%d}}`, refused)
			return
		}
		for ; next < len(log); next++ {
			if log[next].resource == resource {
				_, _ = w.Write(log[next].event)
			}
		}
		w.(http.Flusher).Flush()
		select {
		case <-changed:
		case <-r.Context().Done():
			return
		}
	}
}

// fixture is a node without a cluster.
type fixture struct {
	*testing.T
	*server
	o Options
}

func newFixture(t *testing.T) *fixture {
	t.Parallel()
	store, err := kv.Open(kv.Options{})
	if err != nil {
		t.Fatal(err)
	}
	box, _ := secrets.NewBox(make([]byte, 32))
	logger := slog.New(slog.DiscardHandler)
	g := gateway.New(gateway.Options{Source: store, Keeper: store, Static: new(spec.File), Secrets: box, Logger: logger})
	if err := g.Load(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { g.Close(); store.Close() })
	f := &fixture{T: t, server: newServer(t)}
	f.o = Options{
		Node: "a", Name: "a", Store: store, Secrets: box, Kinds: kinds, Logger: logger,
		Connect:       func() (*kube.Client, error) { return kube.Load(f.config) },
		NewTranslator: func() func(kuberoutes.Input) kuberoutes.Output { return translateAll },
		Prepare:       func(context.Context) error { return nil },
		Propose:       consensus.NewSingle(store, g.Check).Propose, Check: g.Check,
		Refuses: func(to netip.AddrPort) bool { return to.Port() == 9000 },
	}
	return f
}

// run starts a controller, and returns the function that stops it.
func (f *fixture) run() (c *Controller, stop func()) {
	c = New(f.o)
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		if err := c.Run(ctx); err != nil {
			f.Error(err)
		}
	})
	stop = func() { cancel(); running.Wait() }
	f.Cleanup(stop)
	return c, stop
}

func (f *fixture) thing(name, keys string) { f.put("things", name, `{"keys":{`+keys+`}}`) }

func route(id, body string) string {
	return fmt.Sprintf(`"routes/%s":{"path":"/%[1]s","respond":{"body":%q}}`, id, body)
}

func (f *fixture) value(key string) string {
	entry, _ := f.o.Store.View().Get(kv.Key("gateway/" + key))
	return string(entry.Value)
}

func (f *fixture) write(op kv.Op) {
	f.Helper()
	if _, err := f.o.Propose(f.Context(), kv.Txn{Then: []kv.Op{op}}); err != nil {
		f.Fatal(err)
	}
}

// await waits until a text contains want, or is empty if want is.
func (f *fixture) await(want string, text func() string) {
	f.Helper()
	for timeout := time.After(time.Minute); ; {
		f.mu.Lock()
		served := f.changed
		f.mu.Unlock()
		stored, got := f.o.Store.Changed(), text()
		if strings.Contains(got, want) && (want != "" || got == "") {
			return
		}
		select {
		case <-served:
		case <-stored:
		case <-timeout:
			f.Fatalf("got %q, want %q; problem: %s", got, want, f.problem())
		}
	}
}

func (f *fixture) awaitKey(key, want string) {
	f.Helper()
	f.await(want, func() string { return f.value(key) })
}

func (f *fixture) awaitStatus(name, want string) {
	f.Helper()
	f.await(want, func() string { return f.status(name) })
}

func (f *fixture) problem() string {
	problem, _ := Problem(f.o.Store.View(), time.Now())
	return problem
}
