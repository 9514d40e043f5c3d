package cli

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"grapevine/gateway"
	"grapevine/gateway/spec"
	"grapevine/internal/testing/testseed"
	"grapevine/internal/testing/testutil"
)

// TestImportOfRandomSitesRespondsLikeTraefik sends the same requests to Traefik and to its imported files and labels.
// Each difference needs an entry in traefikNotices or traefikDifferences.
func TestImportOfRandomSitesRespondsLikeTraefik(t *testing.T) {
	testutil.Slow(t)
	testutil.NeedsLoopbackNetwork(t)
	testutil.Tool(t, "traefik")
	count := uint64(3)
	if os.Getenv("GRAPEVINE_LONG") != "" {
		count = 40
	}
	traefikExemptions.Report(t)
	tallies := map[backendKind]*traefikTally{plainBackend: {}, stoppedBackend: {}, headersBackend: {}}
	for seed := range testseed.Each(t, count) {
		for _, kind := range backendKinds {
			t.Run(fmt.Sprint(seed, "/", kind), func(t *testing.T) { compareWithTraefik(t, seed, kind, tallies[kind]) })
		}
	}
	for kind, tally := range tallies {
		t.Logf("%s: %+v", kind, *tally)
	}
	tally := *tallies[plainBackend]
	if testseed.Count(t, count) > 1 && (tally.closed*5 > tally.requests || tally.forwarded*5 < tally.requests) {
		t.Errorf("the comparison says too little: %+v", tally)
	}
}

// traefikTally counts requests: all, those that reached a backend through the gateway, and those of closed routes.
type traefikTally struct{ requests, forwarded, closed int }

var containerHost = regexp.MustCompile(`app-r\d+:`)

func compareWithTraefik(t *testing.T, seed uint64, kind backendKind, tally *traefikTally) {
	generator := &traefikGenerator{Rand: rand.New(rand.NewPCG(seed, 0)), backends: []string{traefikBackend(t, kind, "a"), traefikBackend(t, kind, "b")}}
	site := generator.site()
	services := mapping{}
	for name := range site.containers {
		services[name] = mapping{"image": "app", "labels": site.labels(name)}
	}
	result, err := convertAs("traefik",
		spec.Input{Name: "traefik.yaml", Data: indented(site.static)},
		spec.Input{Name: "dynamic.yaml", Data: indented(mapping{"http": site.file})},
		spec.Input{Name: filepath.Join(t.TempDir(), "app.yaml"), Data: []byte("name: " + traefikProject + "\nservices: " + strings.ReplaceAll(string(indented(services)), "$", "$$"))})
	if err != nil {
		t.Fatal(err)
	}
	for key, value := range result.Values { // only Compose resolves the names of services
		result.Values[key] = containerHost.ReplaceAll(value, []byte("127.0.0.1:"))
	}
	g, _ := loadImported(t, result)
	ours, theirs := serveImported(t, g), startTraefik(t, site)
	reported := map[string]bool{}
	for range 400 {
		request := generator.request()
		c := newTraefikComparison(site, result, request, theirs.ask(t, request), ours.ask(t, request))
		if lower := strings.ToLower(c.url.Path); lower != c.url.Path {
			c.lowerCase = ours.ask(t, strings.Replace(request, c.url.Path, lower, 1))
		}
		tally.requests++
		if c.got.Backend != nil {
			tally.forwarded++
		}
		if exemptClosedRoute.If(c.isClosed()) {
			tally.closed++
		} else if rest := c.unexplained(); rest != nil && !reported[c.settings] {
			opens := c.want.isRefusal() && !c.got.isRefusal()
			if exemptStricterRoute.If(!opens && isNoticedAsStricter(g, result, request, "")) {
				continue
			}
			t.Errorf("%s\n%s\nrouter %s\nnotices %v", request, strings.Join(rest, "\n"), c.settings, c.notices)
			reported[c.settings] = true
		}
	}
}

func indented(value any) []byte {
	data, _ := json.MarshalIndent(value, "", " ")
	return data
}

// proxyClient sends requests to one proxy.
type proxyClient struct {
	addresses  map[string]net.Addr        // by scheme
	transports map[string]*http.Transport // by the client's address
}

func newProxyClient(t *testing.T, addresses map[string]net.Addr) proxyClient {
	p := proxyClient{addresses, map[string]*http.Transport{}}
	for _, from := range []string{"127.0.0.1", "127.0.0.2"} {
		dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(from)}}
		p.transports[from] = &http.Transport{
			DialContext: dialer.DialContext, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DisableCompression: true,
			ResponseHeaderTimeout: testutil.Timeout, TLSHandshakeTimeout: testutil.Timeout,
		}
		t.Cleanup(p.transports[from].CloseIdleConnections)
	}
	return p
}

func serveImported(t *testing.T, g *gateway.Gateway) proxyClient {
	secure := httptest.NewTLSServer(g)
	t.Cleanup(secure.Close)
	return newProxyClient(t, map[string]net.Addr{"http": serveOn(t, g.Server()), "https": secure.Listener.Addr()})
}

// startTraefik runs a site, which it changes so that the header X-Router names the router of each response.
func startTraefik(t *testing.T, site traefikSite) proxyClient {
	dir := t.TempDir()
	for _, section := range append(slices.Collect(maps.Values(site.containers)), site.file) {
		traceRouters(section)
	}
	maps.Copy(site.file["routers"].(mapping), readyRouters("file"))
	containers := map[string]map[string]string{"ready": labelsOf("traefik.http", mapping{
		"routers": readyRouters("docker"), "services": mapping{"ready": mapping{"loadBalancer": mapping{"server": mapping{"port": 1}}}},
	})}
	for name := range site.containers {
		containers[name] = site.labels(name)
	}
	containers["ready"][traefikTag] = "public"
	static := maps.Clone(site.static)
	static["global"] = mapping{"checkNewVersion": false, "sendAnonymousUsage": false}
	static["log"] = mapping{"level": "ERROR", "noColor": true}
	static["providers"] = mapping{
		"providersThrottleDuration": "1ms", "file": mapping{"filename": "dynamic.yaml", "watch": false},
		"docker": mapping{"endpoint": "unix://" + serveDockerAPI(t, containers), "constraints": traefikConstraints},
	}
	for name, content := range map[string]mapping{"traefik.yaml": static, "dynamic.yaml": {"http": site.file}} {
		if err := os.WriteFile(filepath.Join(dir, name), indented(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	// With socket activation, Traefik needs no free ports, and requests wait until it has started.
	cmd := exec.Command("sh", "-c", "LISTEN_PID=$$ LISTEN_FDS=2 LISTEN_FDNAMES=web:websecure exec traefik --configFile=traefik.yaml")
	cmd.Dir, cmd.Env = dir, []string{"PATH=" + os.Getenv("PATH")}
	addresses := map[string]net.Addr{}
	var inherited []io.Closer
	for _, scheme := range []string{"http", "https"} {
		listener := listenOnLoopback(t)
		socket, err := listener.File()
		if err != nil {
			t.Fatal(err)
		}
		addresses[scheme] = listener.Addr()
		cmd.ExtraFiles = append(cmd.ExtraFiles, socket)
		inherited = append(inherited, listener, socket)
	}
	traefik := testutil.Start(t, cmd)
	for _, socket := range inherited { // so that requests fail if Traefik does
		socket.Close()
	}
	client := newProxyClient(t, addresses)
	// Traefik replaces the routers of its entry points one after the other.
	for _, url := range []string{"https://file.ready/", "https://docker.ready/", "http://file.ready/", "http://docker.ready/"} {
		redirects := strings.HasPrefix(url, "http:") && bytes.Contains(indented(site.static), []byte("redirections"))
		traefik.Await(t, "Traefik serves "+url, func() bool { return client.isReady(url, redirects) })
	}
	return client
}

func (p proxyClient) isReady(url string, redirects bool) bool {
	o, _ := p.send("GET " + url)
	if o.Status == http.StatusTeapot || (redirects && o.Status/100 == 3) {
		return true
	}
	p.transports["127.0.0.1"].CloseIdleConnections()
	return false
}

// readyRouters respond with 418 as soon as Traefik has loaded a provider.
func readyRouters(provider string) mapping {
	plain := mapping{"rule": "Host(`" + provider + ".ready`)", "service": "noop@internal", "priority": 1 << 40}
	secure := maps.Clone(plain)
	secure["tls"] = mapping{}
	return mapping{"ready": plain, "ready-tls": secure}
}

func traceRouters(section mapping) {
	if section["middlewares"] == nil {
		section["middlewares"] = mapping{}
	}
	for name, router := range section["routers"].(mapping) {
		section["middlewares"].(mapping)["trace-"+name] = mapping{"headers": mapping{"customResponseHeaders": mapping{"X-Router": name}}}
		own, _ := router.(mapping)["middlewares"].([]any)
		router.(mapping)["middlewares"] = append([]any{"trace-" + name}, own...)
	}
}

// serveDockerAPI returns the path of a socket that describes running containers with these labels, all at 127.0.0.1.
func serveDockerAPI(t *testing.T, containers map[string]map[string]string) string {
	dir, err := os.MkdirTemp("", "docker") // the path of t.TempDir is too long for a socket
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	listener, err := net.Listen("unix", filepath.Join(dir, "socket"))
	if err != nil {
		t.Fatal(err)
	}
	mux := http.NewServeMux()
	mux.HandleFunc("/_ping", func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("Api-Version", "1.44") })
	mux.HandleFunc("/{v}/version", func(w http.ResponseWriter, _ *http.Request) { w.Write(indented(mapping{"ApiVersion": "1.44"})) })
	mux.HandleFunc("/{v}/events", func(w http.ResponseWriter, r *http.Request) {
		http.NewResponseController(w).Flush()
		<-r.Context().Done()
	})
	mux.HandleFunc("/{v}/containers/json", func(w http.ResponseWriter, _ *http.Request) {
		var list []mapping
		for name := range containers {
			list = append(list, mapping{"Id": name})
		}
		w.Write(indented(list))
	})
	mux.HandleFunc("/{v}/containers/{name}/json", func(w http.ResponseWriter, r *http.Request) {
		name := r.PathValue("name")
		w.Write(indented(mapping{
			"Id": name, "Name": "/" + name, "State": mapping{"Running": true, "Status": "running"}, "Config": mapping{"Labels": containers[name]},
			"HostConfig": mapping{"NetworkMode": "default"}, "NetworkSettings": mapping{"Networks": mapping{"default": mapping{"IPAddress": "127.0.0.1"}}},
		}))
	})
	server := &http.Server{Handler: mux}
	go server.Serve(listener)
	t.Cleanup(func() { server.Close() })
	return listener.Addr().String()
}

// forwardedRequest is what a backend has received.
type forwardedRequest struct {
	Name, Method, Target, Host, Body string
	Header                           http.Header
}

// traefikBackend describes each request in the header X-Seen. The query can ask it for a redirect or an error. Its path
// /auth accepts the requests with X-Key.
func traefikBackend(t *testing.T, kind backendKind, name string) (host string) {
	return kind.start(t, func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		w.Header().Set("Content-Type", "text/plain")
		if r.URL.Path == "/auth" {
			maps.Copy(w.Header(), http.Header{"X-Name": {"bob"}, "X-User-Id": {"7"}})
			if r.Header.Get("X-Key") == "" {
				w.WriteHeader(http.StatusUnauthorized)
			}
			return
		}
		seen, _ := json.Marshal(forwardedRequest{name, r.Method, r.RequestURI, r.Host, string(body), r.Header})
		maps.Copy(w.Header(), http.Header{"X-Seen": {string(seen)}, "Server": {"backend"}, "X-Powered-By": {"go"}, "X-B": {"0"}, "X-Frame-Options": {"own"}})
		switch r.URL.Query().Get("do") {
		case "redirect":
			w.Header().Set("Location", "/next")
			w.WriteHeader(http.StatusFound)
		case "fail":
			w.WriteHeader(http.StatusNotFound)
		}
		io.WriteString(w, strings.Repeat("backend\n", 200))
	})
}

// proxyResponse is a response, and the request that a backend has received for it.
type proxyResponse struct {
	Status  int
	Header  http.Header
	Body    string
	Backend *forwardedRequest
}

func (p proxyClient) ask(t *testing.T, request string) proxyResponse {
	o, err := p.send(request)
	if err != nil {
		t.Fatalf("%s: %v", request, err)
	}
	return o
}

// send sends a request of the form METHOD URL | HEADER... A POST has a body.
func (p proxyClient) send(request string) (o proxyResponse, err error) {
	parts := strings.Split(request, " | ")
	method, url, _ := strings.Cut(parts[0], " ")
	r, err := http.NewRequest(method, url, strings.NewReader(map[string]string{"POST": "twelve bytes"}[method]))
	if err != nil {
		return o, err
	}
	for _, header := range parts[1:] {
		name, value, _ := strings.Cut(header, ": ")
		r.Header.Add(name, value)
	}
	r.Host, r.URL.Host = r.URL.Host, p.addresses[r.URL.Scheme].String()
	response, err := p.transports[cmp.Or(r.Header.Get("From"), "127.0.0.1")].RoundTrip(r)
	if err != nil {
		return o, err
	}
	defer response.Body.Close()
	var body io.Reader = response.Body
	if response.Header.Get("Content-Encoding") == "gzip" && method != http.MethodHead {
		if body, err = gzip.NewReader(body); err != nil {
			return o, err
		}
	}
	text, err := io.ReadAll(body)
	if err != nil {
		return o, err
	}
	o = proxyResponse{Status: response.StatusCode, Header: response.Header, Body: string(text)}
	err = json.Unmarshal([]byte(cmp.Or(o.Header.Get("X-Seen"), "null")), &o.Backend)
	return o, err
}
