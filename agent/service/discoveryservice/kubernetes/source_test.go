package kubernetes

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"grapevine/gateway/discovery"
	"grapevine/internal/testing/testutil"
)

// api is a server for the namespace shop. It sends what the test gives it.
type api struct {
	pages, events   chan string // an empty page causes 500
	lists, watching atomic.Int32
}

func serve(t *testing.T) (*api, *Source) {
	a := &api{pages: make(chan string), events: make(chan string)}
	server := httptest.NewServer(a)
	t.Cleanup(server.Close)
	path := filepath.Join(t.TempDir(), "config")
	config := fmt.Sprintf("{current-context: x, contexts: [{name: x, context: {cluster: x}}], clusters: [{name: x, cluster: {server: %q}}]}", server.URL)
	if err := os.WriteFile(path, []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	return a, open(t, path)
}

func (a *api) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path != "/apis/discovery.k8s.io/v1/namespaces/shop/endpointslices" {
		w.WriteHeader(403)
		return
	}
	if r.FormValue("watch") == "" {
		a.lists.Add(1)
		select {
		case page := <-a.pages:
			if page == "" {
				w.WriteHeader(500)
			}
			io.WriteString(w, page)
		case <-r.Context().Done():
		}
		return
	}
	a.watching.Add(1)
	defer a.watching.Add(-1)
	for {
		w.(http.Flusher).Flush()
		select {
		case event := <-a.events:
			if io.WriteString(w, event); strings.Contains(event, "ERROR") {
				return
			}
		case <-r.Context().Done():
			return
		}
	}
}

func (a *api) page(next string, objects ...string) {
	a.pages <- fmt.Sprintf(`{"metadata":{"resourceVersion":"1","continue":%q},"items":[%s]}`, next, strings.Join(objects, ","))
}

func (a *api) event(kind, object string) {
	a.events <- fmt.Sprintf(`{"type":%q,"object":%s}`, kind, object)
}

func (r *reports) want(all ...string) {
	r.t.Helper()
	testutil.Eventually(r.t, "the reports", func() bool { return len(r.all()) >= len(all) })
	if got := r.all(); !slices.Equal(got, all) {
		r.t.Errorf("got the reports %q, want %q", got, all)
	}
}

const listA, listB, listAB = "a 192.0.2.1:8080", "b 192.0.2.2:8080", listA + "; " + listB

var podA, podB = pod("a", "192.0.2.1", ""), pod("b", "192.0.2.2", "")

func sliceOf(name, service string, endpoints ...string) string {
	return object(name, service, "IPv4", httpPort, endpoints...)
}

func TestChanges(t *testing.T) {
	api, source := serve(t)
	web, db := watch(t, source, Target{"shop", "web", ""}), watch(t, source, Target{"shop", "db", ""})
	api.page("", sliceOf("1", "web", podA), sliceOf("bad", "bad", pod("x", "", "")))
	web.want(listA)
	late := watch(t, source, Target{"shop", "web", "http"})
	late.want(listA)
	late.stop()
	late.stop()
	watch(t, source, Target{"shop", "bad", ""}).awaitSkipped("service shop/bad: ", "not an IP address")
	watch(t, source, Target{"bank", "web", ""}).awaitError("namespace bank: ", "403")

	api.event("ADDED", sliceOf("2", "web", podA, podB))
	api.event("MODIFIED", sliceOf("1", "web"))
	api.event("MODIFIED", sliceOf("2", "db", podB))
	api.event("DELETED", sliceOf("unknown", "db"))
	api.event("DELETED", sliceOf("2", "db", podB))
	db.want("", listB, "")
	web.want(listA, listAB, listAB, "")
	late.want(listA)
	if n := api.lists.Load(); n != 1 {
		t.Errorf("got %d lists of the namespace, want 1", n)
	}
}

func TestOnlyCompleteListsAreReported(t *testing.T) {
	api, source := serve(t)
	web := watch(t, source, Target{"shop", "web", ""})
	api.page("more", sliceOf("1", "web", podA))
	api.page("", sliceOf("2", "web", podB))

	api.event("ERROR", `{"code":410}`)
	api.page("more", sliceOf("1", "web", podA))
	during := watch(t, source, Target{"shop", "web", ""})
	api.pages <- ""
	web.awaitError("500")
	watch(t, source, Target{"shop", "db", ""}).awaitError("500")
	api.page("more")
	api.page("", sliceOf("2", "web", podB))

	web.await(listB)
	web.want(listAB, strings.TrimSpace(web.log.Lines("500")[0]), listB)
	during.wantOnly(0, listAB, listB)
}

func TestWatchEndsWithItsLastTarget(t *testing.T) {
	api, source := serve(t)
	for _, end := range []func(*reports){func(r *reports) { r.stop() }, func(*reports) { source.Close() }} {
		web := watch(t, source, Target{"shop", "web", ""})
		api.page("", sliceOf("1", "web", podA))
		web.want(listA)
		end(web)
		testutil.Eventually(t, "the end of the watch", func() bool { return api.watching.Load() == 0 })
		web.stop()
		web.want(listA)
	}
	watch(t, source, Target{"shop", "web", ""}).want("error: the source is closed")
}

func TestInvalidTargets(t *testing.T) {
	_, source := serve(t)
	for _, target := range []Target{{"", "web", ""}, {"../shop", "web", ""}, {"shop", "Web", ""}, {"shop", "web.shop", ""}} {
		watch(t, source, target).awaitError("a name has 1 to 63")
	}
}

func TestStoreIsLimited(t *testing.T) {
	s := newStore(new(sync.Mutex), &namespace{})
	s.size = maxStore - 1000
	first := decode(t, sliceOf("1", "web", podA))
	for range 10 {
		if err := s.Put(first); err != nil {
			t.Fatal(err)
		}
	}
	testutil.ErrorContains(t, s.Put(decode(t, sliceOf("2", "web", slices.Repeat([]string{podB}, 10)...))), "limit of 256 MiB")
}

func TestManyServices(t *testing.T) {
	const services = 5000
	heap := func() int {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int(m.HeapAlloc)
	}
	api, source := serve(t)
	bytes, goroutines := heap(), runtime.NumGoroutine()
	var reports, endpoints atomic.Int32
	for i := range services {
		source.Watch(Target{"shop", fmt.Sprint("service-", i), "http"}, func(list []discovery.Instance, _ error) {
			endpoints.Add(int32(len(list)))
			reports.Add(1)
		})
	}
	for i := 0; i < services; {
		var objects []string
		for ; len(objects) < 500; i++ {
			var pods []string
			for j := range 10 {
				pods = append(pods, pod(fmt.Sprintf("service-%d-5d8f7c9b64-%05d", i, j), fmt.Sprintf("2001:db8::%x:%x", i, j), ""))
			}
			objects = append(objects, object(fmt.Sprint("slice-", i), fmt.Sprint("service-", i), "IPv6", httpPort, pods...))
		}
		api.page("more", objects...)
	}
	api.page("")
	api.event("DELETED", sliceOf("slice-7", "service-7"))
	testutil.Eventually(t, "the reports", func() bool { return reports.Load() > services })
	bytes, goroutines = heap()-bytes, runtime.NumGoroutine()-goroutines
	t.Logf("%d KiB and %d goroutines", bytes>>10, goroutines)
	if bytes > 20<<20 || goroutines > 20 || reports.Load() != services+1 || endpoints.Load() != 10*services {
		t.Errorf("got %d reports with %d endpoints, want %d with %d, in 20 MiB and 20 goroutines", reports.Load(), endpoints.Load(), services+1, 10*services)
	}
}
