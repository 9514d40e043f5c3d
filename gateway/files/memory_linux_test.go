package files

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"testing"
	"time"

	"grapevine/gateway/exchange"
	"grapevine/gateway/files/protected"
	"grapevine/gateway/spec"
)

// site is a directory that is served with and without remembered lookups.
type site struct {
	*testing.T
	*Files
	dir string
}

func newSite(t *testing.T, layout string) site {
	s := site{T: t, dir: t.TempDir()}
	opened, err := os.Open(s.dir)
	if err != nil {
		t.Fatal(err)
	}
	defer opened.Close()
	if !isLocal(opened) {
		t.Skipf("this system keeps no files of %s in memory", s.dir)
	}
	s.Files = New(&spec.Route{Static: &spec.Static{Directory: s.dir + "/root/app/site"}}, func(path string) Location { return Location{Root: s.dir + "/root", Path: path} })
	s.shell("mkdir -p site/js; printf old >site/js/a.js; printf page >site/js/index.html;" + layout)
	return s
}

// shell returns when the clock of the file system has advanced, so that the next change gets another time.
func (s site) shell(line string) {
	cmd := exec.Command("sh", "-ec", "mkdir -p root/app; (cd root/app;"+line+"); : >then; until [ now -nt then ]; do : >now; done")
	cmd.Dir = s.dir
	if out, err := cmd.CombinedOutput(); err != nil {
		s.Fatalf("%s: %v: %s", line, err, out)
	}
}

// request pretends that the files have a certain age.
func request(target string, age time.Duration, fields ...string) *exchange.Exchange {
	x := &exchange.Exchange{Started: time.Now().Add(age), Request: exchange.Request{Method: "GET", Target: []byte(target)}}
	for _, field := range fields {
		name, value, _ := strings.Cut(field, ": ")
		x.Request.Fields.Add(name, []byte(value))
	}
	return x
}

func described(x *exchange.Exchange) string {
	r := &x.Response
	var data []byte
	if r.Body != nil {
		data, _ = io.ReadAll(r.Body)
		r.Body.Close()
	}
	return fmt.Sprintf("%d %s %s %s %s %d %.20s", r.Status, r.Fields.Get("Last-Modified"),
		r.Fields.Get("ETag"), r.Fields.Get("Content-Type"), r.Fields.Get("Content-Encoding"), len(data), data)
}

func (s site) isRemembered(target string) bool {
	found, ok := s.abort(request(target, time.Hour), []byte(target))
	if ok {
		found.file.Close()
	}
	return ok
}

func (s site) compare(target string, fields ...string) {
	got, want := request(target, time.Hour, fields...), request(target, time.Second, fields...)
	s.Serve(got)
	s.serveBelow(want, want.Request.Target)
	if got, want := described(got), described(want); got != want {
		s.Errorf("%s %q: got %s, want %s", target, fields, got, want)
	}
}

func (s site) compareAll() {
	for _, target := range []string{"/js/a.js", "/js/a.js/", "/js/", "/js"} {
		s.compare(target, "Accept-Encoding: gzip")
		s.compare(target, "Range: bytes=1-2")
		s.compare(target)
	}
}

func TestRememberedFileBecomesTheNodesOwn(t *testing.T) {
	for _, name := range []string{"a.js", "a.js.gz"} {
		s := newSite(t, "printf packed >site/js/a.js.gz")
		s.at.Own = protected.New()
		s.compareAll()
		if !s.isRemembered("/js/a.js") {
			t.Fatal("the file is not remembered")
		}
		s.at.Own.Add(protected.Path{Name: s.at.Path + "/js/" + name})
		s.compareAll()
	}
}

func TestEachChangeShowsInTheNextRequest(t *testing.T) {
	layouts := map[string]string{
		"plain":      "true",
		"release":    "mkdir releases; mv site releases/1; ln -s $PWD/releases/1 site",
		"large":      "seq 15000 >site/js/a.js",
		"compressed": "seq 15000 >site/js/a.js; printf short >site/js/a.js.gz",
		"volume":     "mkdir site/..1; mv site/js site/..1; ln -s ..1 site/..data; ln -s ..data/js site/js",
	}
	changes := []string{
		"true",
		"printf new >site/js/a.js; printf next >site/js/index.html",
		"printf new >b; touch -r site/js/a.js b; mv b site/js/a.js",
		"rm site/js/a.js",
		"printf packed >site/js/a.js.gz",
		"rm -f site/js/a.js.gz",
		"mv site/js/a.js site/js/.a; ln -s .a site/js/a.js",
		"mv site/js site/.js; ln -s .js site/js",
		"mv site/js js; ln -s ../js site/js",
		"mv site .site; ln -s .site site",
		"mv site ../../site; ln -s ../../site site",
		"cd ..; mv app .app; ln -s .app app",
		"mv site v1; mkdir -p v2/js; printf new >v2/js/a.js; ln -s v2 site",
	}
	for name, layout := range layouts {
		for _, change := range changes {
			t.Run(name, func(t *testing.T) {
				t.Log(change)
				s := newSite(t, layout)
				s.compareAll()
				if !s.isRemembered("/js/a.js") || !s.isRemembered("/js/") {
					t.Fatal("the files are not remembered")
				}
				s.shell(change)
				s.compareAll()
			})
		}
	}
}

func TestLookupsAreNotSharedBetweenRoots(t *testing.T) {
	s := newSite(t, "mv site ../site; ln -s ../site site")
	s.compareAll()
	s.at.Root += "/app"
	if s.isRemembered("/js/a.js") {
		t.Error("a file outside the root is served")
	}
}

func TestBusyDirectory(t *testing.T) {
	for change, want := range map[string]bool{
		"touch site/js/c.js site/c.js":           true,
		"touch site/js/a.js":                     false,
		"touch site/js/a.js.br":                  false,
		"mv site/js site/.js; ln -s .js site/js": false,
	} {
		s := newSite(t, "true")
		s.shell("touch site/js/b.js site/b.js")
		x := request("/js/a.js", 0)
		x.Started = time.Unix(0, stateAt(s.at.Path+"/js/a.js").written+1).Add(clockStep) // only the file is old enough
		s.Serve(x)
		x.Response.Body.Close()
		s.shell(change)
		if _, got := s.abort(x, x.Request.Target); got != want {
			t.Errorf("after %q, the lookup is valid: %v, want %v", change, got, want)
		}
	}
}

func TestContentsHaveALimit(t *testing.T) {
	s := newSite(t, "true")
	held := newContent(2 * capacity)
	s.compareAll()
	x := request("/js/a.js", time.Hour)
	found, ok := s.abort(x, x.Request.Target)
	if !ok || found.file.data != nil {
		t.Fatalf("remembered: %v, with the file %+v, want it without content", ok, found.file)
	}
	found.file.Close()
	runtime.KeepAlive(held)
	for contentBytes.Load() >= 2*capacity {
		runtime.GC()
	}
}
