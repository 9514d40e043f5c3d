package files

import (
	"errors"
	"os/exec"
	"testing"

	"grapevine/gateway/files/protected"
)

func shell(t *testing.T, script string) {
	t.Helper()
	if out, err := exec.Command("sh", "-ec", script).CombinedOutput(); err != nil {
		t.Fatalf("%s: %v: %s", script, err, out)
	}
}

func tryBelow(at Location, name string) error {
	root, err := at.directory()
	if err != nil {
		return err
	}
	defer root.Close()
	opened, err := openBelow(root, name)
	if err == nil {
		opened.Close()
	}
	return err
}

// The index is never rebuilt here, so each change must be noticed at once.
func TestOwnFilesAfterChanges(t *testing.T) {
	const setUp = `mkdir data conf www v1 v2 live archive disk
		touch data/identity token v1/key v2/key www/a
		echo '-----BEGIN PRIVATE KEY-----' >archive/1.pem
		ln -s v1 current; ln -s www site; ln -s ../archive/1.pem live/key.pem; ln -s ../disk data/raft`
	for name, c := range map[string]struct {
		change, dir, file string
		want              error
	}{
		"new data":             {"touch data/new", ".", "data/new", errOwn},
		"new root in the data": {"mkdir -p data/a/b; touch data/a/b/c", "data/a/b", "c", errOwn},
		"data on another disk": {"touch disk/log", "disk", "log", errOwn},
		"switched root":        {"rm site; ln -s data site", "site", "identity", errOwn},
		"moved below the root": {"mv data www/a.d; ln -s www/a.d data; touch data/new", "www", "a.d/new", errOwn},
		"absolute link":        {`ln -s "$PWD/token" www/b`, ".", "www/b", errOwn},
		"hard link":            {"ln data/identity www/b", "www", "b", errOwn},
		"replaced by rename":   {"touch new; mv new token", ".", "token", errOwn},
		"created later":        {"mkdir not; touch not/yet", "not", "yet", errOwn},
		"switched release":     {"rm current; ln -s v2 current", "current", "key", errOwn},
		"renewed key":          {"cp archive/1.pem archive/2.pem; ln -sf ../archive/2.pem live/key.pem", "archive", "2.pem", errOwn},
		"new configuration":    {"touch conf/a.yml", "conf", "a.yml", errOwn},
		"beside configuration": {"touch conf/a.html", "conf", "a.html", nil},
		"below configuration":  {"mkdir conf/www; touch conf/www/a.json", "conf", "www/a.json", nil},
		"beside keys":          {"echo 0 >live/a.txt", "live", "a.txt", nil},
		"similar name":         {"touch database", ".", "database", nil},
		"same name elsewhere":  {"touch www/token", ".", "www/token", nil},
		"reused inode":         {"rm token; touch www/b", "www", "b", nil},
	} {
		t.Run(name, func(t *testing.T) {
			top := t.TempDir()
			t.Chdir(top)
			shell(t, setUp)
			own := protected.New()
			own.Add([]protected.Path{
				{Name: "data"},
				{Name: "token"},
				{Name: "current/key"},
				{Name: "not/yet"},
				{Name: "conf", Kind: protected.Configuration},
				{Name: "live", Kind: protected.Keys},
			}...)
			dir := top + "/" + c.dir
			_ = tryBelow(Location{Path: dir, Own: own}, c.file) // fills the caches
			shell(t, c.change)
			for _, root := range []string{"", top} {
				if err := tryBelow(Location{root, dir, own}, c.file); !errors.Is(err, c.want) {
					t.Errorf("in a directory, with root %q: got %v, want %v", root, err, c.want)
				}
				if _, err := (Location{root, dir + "/" + c.file, own}).Read(); !errors.Is(err, c.want) {
					t.Errorf("as a single file, with root %q: got %v, want %v", root, err, c.want)
				}
			}
		})
	}
}
