package cli

import (
	"cmp"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"grapevine/cli/internal/importer"
	"grapevine/cli/internal/importer/nginx"
	"grapevine/cli/internal/importer/source"
	"grapevine/gateway/http1"
	"grapevine/gateway/spec"
	"grapevine/internal/testing/testseed"
	"grapevine/internal/testing/testutil"
)

// TestImportOfRandomSitesRespondsLikeNginx sends the same requests to nginx and to its imported configuration. Each
// difference needs a notice for a line that the request has passed, or an entry in knownDifferences.
func TestImportOfRandomSitesRespondsLikeNginx(t *testing.T) {
	testutil.NeedsLoopbackNetwork(t)
	testutil.Tool(t, "nginx")
	var count uint64
	switch {
	case os.Getenv("GRAPEVINE_LONG") != "":
		count = 400
	case testutil.Short():
		count = 5
	default:
		count = 40
	}
	nginxExemptions.Report(t)
	tallies := map[backendKind]*nginxTally{plainBackend: {}, stoppedBackend: {}, headersBackend: {}}
	for seed := range testseed.Each(t, count) {
		for _, kind := range backendKinds {
			t.Run(fmt.Sprint(seed, "/", kind), func(t *testing.T) { compareWithNginx(t, seed, kind, tallies[kind]) })
		}
	}
	for kind, tally := range tallies {
		t.Logf("%s: %+v", kind, *tally)
	}
	tally := *tallies[plainBackend]
	if testseed.Count(t, count) > 10 && (tally.noticed*20 > tally.requests || tally.forwarded*10 < tally.requests) {
		t.Errorf("the comparison says too little: %+v", tally)
	}
}

// nginxTally counts requests: all, those that reached a backend, and those whose difference has a notice.
type nginxTally struct{ requests, forwarded, noticed int }

const moreHeadersModule = "/usr/lib/nginx/modules/ngx_http_headers_more_filter_module.so"

func compareWithNginx(t *testing.T, seed uint64, kind backendKind, tally *nginxTally) {
	_, noModule := os.Stat(moreHeadersModule)
	generator, dir := &nginxGenerator{Rand: rand.New(rand.NewPCG(seed, 0)), moreHeaders: noModule == nil}, writeSiteFiles(t)
	text := strings.NewReplacer("DIR", dir, "a.invalid", siteBackend(t, kind, "a"), "b.invalid", siteBackend(t, kind, "b")).Replace(generator.config())
	site := strings.NewReplacer("PORT", "80", "SECOND", "8081", "TRACE", "", "SHOW", "").Replace(text)
	result, err := nginx.Convert([]spec.Input{{Name: "site.conf", Data: []byte(site)}})
	if err != nil {
		t.Fatalf("%v\n%s", err, site)
	}
	g, converted := loadImported(t, result)
	ours, theirs := []net.Addr{serveOn(t, g.Server()), serveOn(t, g.ListenerServer("http-8081"))}, startTracingNginx(t, dir, text, noModule == nil)
	for id := range 100 {
		request, port := generator.request(id), generator.IntN(5)/4
		c := comparison{request: request, want: observe(t, theirs[port], request), got: observe(t, ours[port], request), site: site, isSecondPort: port == 1, kind: kind}
		tally.requests++
		if c.want.backend != nil {
			tally.forwarded++
		}
		passed := strings.Fields(c.want.header.Get("X-Lines"))
		for _, number := range passed {
			n, _ := strconv.Atoi(number)
			c.passed = append(c.passed, strings.Split(site, "\n")[n-1])
		}
		// No notice excuses a response for a client that nginx refuses, unless the backend has asked for it.
		switch opens := c.want.isRefusal() && c.got.status < 300 && c.want.header.Get("Content-Disposition") == ""; {
		case c.isEqual():
		case exemptNoticedLine.If(!opens && hasNotice(result, site, passed, c.want)):
			tally.noticed++
		case exemptCapitals.If(isRefusedLikeLowerCase(t, ours[port], request, c.got)):
		case exemptStricter.If(!opens && isNoticedAsStricter(g, result, request, []string{"", "http-8081"}[port])):
			// The import has warned that this request gets the checks of a protected route.
		default:
			t.Fatalf("port %d, lines %v: %s\nnginx    %v\nimported %v\n%s\n%s", port, passed, request, c.want, c.got, numbered(site), converted)
		}
	}
}

// isRefusedLikeLowerCase reports whether a request's path has capitals, and the gateway refuses it in the same way without them.
func isRefusedLikeLowerCase(t *testing.T, gateway net.Addr, request string, got observation) bool {
	url := strings.Fields(request)[1]
	path, _, _ := strings.Cut(url, "?")
	lower := strings.Replace(request, path, strings.ToLower(path), 1)
	return lower != request && got.isRefusal() && observe(t, gateway, lower).status == got.status
}

// hasNotice reports whether a notice is about one of the lines, or about a rewrite of a server. Some notices explain no difference.
func hasNotice(result *importer.Result, site string, lines []string, want observation) bool {
	return slices.ContainsFunc(result.Notices, func(m source.Message) bool {
		applies := slices.Contains(lines, fmt.Sprint(m.Line)) || strings.HasPrefix(strings.Split(site, "\n")[m.Line-1], "rewrite") ||
			m.Field == "error_page" && strings.Contains(want.body, "error.html")
		if strings.Contains(m.Text, "errors get all values") && want.status >= 400 && len(lines) > 0 { // a location inherits add_header
			location, _ := strconv.Atoi(lines[0])
			applies = applies || serverOf(site, location) == serverOf(site, m.Line)
		}
		if strings.Contains(m.Text, "a private download") {
			return false // knownDifferences removes exactly this difference
		}
		return applies && !strings.HasPrefix(m.Text, "info: ")
	})
}

// serverOf returns the number of the server block that has a line.
func serverOf(site string, line int) int {
	return strings.Count(strings.Join(strings.Split(site, "\n")[:line], "\n"), "\nserver {")
}

func numbered(text string) (all string) {
	for i, line := range strings.Split(text, "\n") {
		all += fmt.Sprintln(i+1, line)
	}
	return all
}

func writeSiteFiles(t *testing.T) (dir string) {
	dir = t.TempDir()
	files := map[string]string{"staff": "ann:$apr1$abcdefgh$5VEbMkemELfbhC5ck.U.z1\n", "admins": "bob:$apr1$abcdefgh$5VEbMkemELfbhC5ck.U.z1\n"}
	for _, root := range []string{"www", "other"} {
		for _, folder := range []string{"", "a", "a/a", "a/b", "s", "s/x", ".well-known"} {
			for _, name := range []string{"index.html", "f.txt", "x.css", "error.html"} {
				file := filepath.Join(root, folder, name)
				files[file] = strings.Repeat(file+"\n", 40)
			}
		}
	}
	for name, content := range files {
		name = filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(name), 0o700), os.WriteFile(name, []byte(content), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func listenOnLoopback(t *testing.T) *net.TCPListener {
	listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	return listener
}

func serveOn(t *testing.T, server *http1.Server) net.Addr {
	listener := listenOnLoopback(t)
	go server.Serve(listener)
	t.Cleanup(func() { server.Close() })
	return listener.Addr()
}

// startTracingNginx runs a generated configuration. The header X-Lines lists the locations that a request has passed.
func startTracingNginx(t *testing.T, dir, text string, moreHeaders bool) []net.Addr {
	first, second := listenOnLoopback(t), listenOnLoopback(t)
	config := "pid nginx.pid; error_log stderr emerg; events {} http { access_log off; uninitialized_variable_warn off; absolute_redirect off;" +
		"client_body_temp_path tmp; proxy_temp_path tmp; fastcgi_temp_path tmp; uwsgi_temp_path tmp; scgi_temp_path tmp;"
	if moreHeaders {
		config = "load_module " + moreHeadersModule + ";" + config
	}
	for i, line := range strings.Split(text, "\n") {
		config += strings.NewReplacer("PORT", first.Addr().String(), "SECOND", second.Addr().String(),
			"TRACE", fmt.Sprintf(`set $lines "$lines %d";`, i+1), "SHOW", "add_header X-Lines $lines always;").Replace(line) + "\n"
	}
	file := filepath.Join(dir, "nginx.conf")
	if err := os.WriteFile(file, []byte(config+"}"), 0o600); err != nil {
		t.Fatal(err)
	}
	startNginx(t, file, first, second)
	return []net.Addr{first.Addr(), second.Addr()}
}

// seenRequest is what a backend has received.
type seenRequest struct {
	Backend, Method, Target, Host, Body string
	Header                              http.Header
	Length                              int64 // -1: chunked
}

// siteBackend describes each request in the header X-Seen. The query can ask it for a redirect, a file or an error. Its
// path /auth accepts the requests with X-Key, unless they are for a style sheet.
func siteBackend(t *testing.T, kind backendKind, name string) (host string) {
	return kind.start(t, func(w http.ResponseWriter, r *http.Request) {
		var body []byte
		// After an unbuffered upload, the GET of nginx's internal redirect can announce a body that never comes.
		if r.Method == http.MethodGet && r.ContentLength != 0 {
			w.Header().Set("Connection", "close") // net/http would wait for it too
		} else {
			body, _ = io.ReadAll(r.Body)
		}
		seen, _ := json.Marshal(seenRequest{name, r.Method, r.RequestURI, r.Host, string(body), r.Header, r.ContentLength})
		own := r.Context().Value(http.LocalAddrContextKey).(net.Addr).String()
		maps.Copy(w.Header(), http.Header{"X-Seen": {string(seen)}, "Server": {"backend"}, "X-Hidden": {"1"}, "X-Backend": {name}, "Content-Type": {"text/plain"}})
		switch do := r.URL.Query().Get("do"); {
		case r.URL.Path == "/auth" && r.Header.Get("X-Key") == "":
			w.WriteHeader(http.StatusUnauthorized)
		case r.URL.Path == "/auth" && strings.Contains(r.Header.Get("X-Original-URI"), ".css"):
			w.WriteHeader(http.StatusForbidden)
		case do == "redirect":
			w.Header().Set("Location", "http://"+cmp.Or(map[string]string{"pool": "pool"}[r.Host], own)+"/v1/next")
			w.WriteHeader(http.StatusFound)
		case do == "send":
			maps.Copy(w.Header(), http.Header{"X-Accel-Redirect": {"/vault/a/f.txt"}, "Content-Disposition": {"attachment"}})
		case do == "fail":
			w.WriteHeader(http.StatusNotFound)
		}
		io.WriteString(w, strings.Repeat("backend\n", 40))
	})
}

// observation is a response, and the request that a backend has received for it.
type observation struct {
	status  int
	header  http.Header
	body    string
	backend *seenRequest
}

func (o observation) String() string {
	return fmt.Sprintf("%d %v %.40q %+v", o.status, o.header, o.body, o.backend)
}

func (o observation) isRefusal() bool {
	return o.status == http.StatusUnauthorized || o.status == http.StatusForbidden
}

func observe(t *testing.T, server net.Addr, request string) (o observation) {
	response := sendTo(t, server, request)
	defer response.Body.Close()
	var body io.Reader = response.Body
	if response.Header.Get("Content-Encoding") == "gzip" && response.Request.Method != http.MethodHead {
		var err error
		if body, err = gzip.NewReader(body); err != nil {
			t.Fatalf("%s: %v", request, err)
		}
	}
	text, err := io.ReadAll(body)
	if err != nil {
		t.Fatalf("%s: %v", request, err)
	}
	o = observation{status: response.StatusCode, header: response.Header, body: string(text)}
	if seen := o.header.Get("X-Seen"); seen != "" {
		if err := json.Unmarshal([]byte(seen), &o.backend); err != nil {
			t.Fatal(err)
		}
	}
	return o
}
