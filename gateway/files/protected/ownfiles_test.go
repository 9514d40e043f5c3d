package protected

import (
	"errors"
	"io/fs"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/internal/base/dirgate"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// create puts a new file at path.
func create(t *testing.T, path string) fs.FileInfo {
	t.Helper()
	must(t, os.WriteFile(path+".new", nil, 0o600))
	must(t, os.Rename(path+".new", path))
	info, err := os.Stat(path)
	must(t, err)
	return info
}

func viewOf(t *testing.T, s *Set, dir string) *View {
	t.Helper()
	info, err := os.Stat(dir)
	must(t, err)
	v, err := s.View(dir, info)
	must(t, err)
	return v
}

func TestFileThatIsReplacedAfterItWasOpened(t *testing.T) {
	s, dir := New(), t.TempDir()
	s.Add(Path{Name: dir + "/key"})
	opened := create(t, dir+"/key")
	create(t, dir+"/key")
	if !viewOf(t, s, dir).Has(File{Name: "key", Info: opened}) {
		t.Error("the previous key is not recognized")
	}
	if _, err := s.View(dir+"/key", opened); !errors.Is(err, ErrReplaced) {
		t.Errorf("as a single file: got %v, want %v", err, ErrReplaced)
	}
}

func TestOtherDirectoriesCostNothing(t *testing.T) {
	s := New()
	s.Add(Path{Name: resolve(t.TempDir()).real})
	dir := t.TempDir()
	f := File{Name: "a", Info: create(t, dir+"/a")}
	v := viewOf(t, s, dir)
	if n := testing.AllocsPerRun(10, func() { v.Has(f) }); n > 0 {
		t.Errorf("got %v allocations", n)
	}
}

func TestIndexFollowsLinksWhileAnotherPathHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := New()
		data, keys := t.TempDir(), t.TempDir()
		identity := create(t, data+"/identity")
		s.Add(Path{Name: data}, Path{Name: keys})
		gate := dirgate.For(data + "/.")
		for range dirgate.Limit {
			gate.Await()
			defer gate.Leave()
		}
		s.Watch()
		go s.Run(t.Context())
		time.Sleep(time.Minute)
		path := t.TempDir() + "/key"
		key := create(t, path)
		must(t, os.Symlink(path, keys+"/key"))
		time.Sleep(scanEvery + time.Second)
		if !s.MayHave(key) {
			t.Error("the target of the new link is not in the index")
		}
		if !s.MayHave(identity) {
			t.Error("the files of the hanging directory have left the index")
		}
	})
}

func TestPrivateKeyFormats(t *testing.T) {
	for content, want := range map[string]bool{
		"-----BEGIN EC PRIVATE KEY-----":           true,
		"\x30\x77\x02\x01\x01":                     true,  // SEC 1
		"\x30\x82\x04\xbd\x02\x01\x00":             true,  // PKCS#1 and PKCS#8
		"\x30\x80\x02\x01\x03":                     true,  // PKCS#12 with an indefinite length
		"\x30\x08\x30\x03\x06\x01\x2a\x04\x01\x00": true,  // encrypted PKCS#8
		"\x30\x82\x03\x00\x30\x82":                 false, // a certificate
		"-----BEGIN CERTIFICATE-----":              false,
		"0.1.2":                                    false,
		"0\xff":                                    false,
	} {
		if got := hasPrivateKey(strings.NewReader(content), int64(len(content))); got != want {
			t.Errorf("%q: got %v, want %v", content, got, want)
		}
	}
}
