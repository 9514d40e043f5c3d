package files

import (
	"io"
	"os"
	"os/exec"
	"testing"
	"time"

	"grapevine/gateway/exchange"
	"grapevine/gateway/spec"
)

func TestEachChangeShowsInTheNextRequest(t *testing.T) {
	for change, want := range map[string]string{
		"true":                       "old",
		"printf newer >site/js/a.js": "newer",
		"printf new >b; touch -r site/js/a.js b; mv b site/js/a.js": "new",
		"rm site/js/a.js":                                                   "",
		"printf packed >site/js/a.js.gz":                                    "packed",
		"mv site/js site/.js; ln -s .js site/js":                            "",
		"mv site/js js; ln -s ../js site/js":                                "",
		"mv site .site; ln -s .site site":                                   "",
		"mv site v1; mkdir -p v2/js; printf new >v2/js/a.js; ln -s v2 site": "new",
	} {
		dir := t.TempDir()
		shell := func(line string) {
			cmd := exec.Command("sh", "-ec", line)
			cmd.Dir = dir
			if out, err := cmd.CombinedOutput(); err != nil {
				t.Fatalf("%s: %v: %s", line, err, out)
			}
		}
		f := New(&spec.Route{Static: &spec.Static{Directory: dir + "/site"}}, func(path string) Location { return Location{dir, path} })
		later := time.Now().Add(time.Hour) // new files are not remembered
		get := func() (text string, fromDisk bool) {
			x := &exchange.Exchange{Started: later, Request: exchange.Request{Method: "GET", Target: []byte("/js/a.js")}}
			x.Request.Fields.Add("Accept-Encoding", []byte("gzip"))
			f.Serve(x)
			if x.Response.Status != 200 {
				return "", true
			}
			defer x.Response.Body.Close()
			if !x.Response.Fields.Has("ETag") || !x.Response.Fields.Has("Content-Type") {
				t.Errorf("got the fields %s", x.Response.Fields)
			}
			data, _ := io.ReadAll(x.Response.Body)
			_, fromDisk = x.Response.Body.(*body)
			return string(data), fromDisk
		}
		shell("mkdir -p site/js; printf old >site/js/a.js")
		skipUnlessRemembered(t, dir)
		get()
		// A mount elsewhere on the machine can make a single lookup fail.
		for tries := 0; ; tries++ {
			if _, fromDisk := get(); !fromDisk {
				break
			} else if tries == 100 {
				t.Fatal("the file is not served from memory")
			}
		}
		f.at.Root = dir + "/sit"
		if got, _ := get(); got != "" {
			t.Errorf("outside the root: got %q", got)
		}
		f.at.Root = dir
		shell(change)
		for range 2 {
			if got, _ := get(); got != want {
				t.Errorf("after %q: got %q, want %q", change, got, want)
			}
		}
	}
}

func skipUnlessRemembered(t *testing.T, dir string) {
	opened, err := os.Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer opened.Close()
	if _, err := stateAt(dir, false); err != nil || !isLocal(opened) {
		t.Skipf("this system keeps no files of %s in memory: %v", dir, err)
	}
}
