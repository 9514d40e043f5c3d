package routecmd

import (
	"os"
	"path/filepath"
	"testing"
)

func TestWindowIsPrintedWithoutItsPage(t *testing.T) {
	for value, want := range map[string]string{
		`{"enabled": true, "allow": ["::1"]}`:       `{"enabled":true,"allow":["::1"]}`,
		`{"enabled": true, "body": "<p>later</p>"}`: `{"enabled":true}, with a page of 12 bytes`,
	} {
		if got := describeWindow([]byte(value)); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestPageWithAByteOrderMark(t *testing.T) {
	name := filepath.Join(t.TempDir(), "page.html")
	for _, content := range []string{"\ufeff<p>", "\xff\xfe<\x00p\x00>\x00"} {
		if err := os.WriteFile(name, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		if got, err := pageOf("@" + name); got != "<p>" || err != nil {
			t.Errorf("%q: got %q, %v", content, got, err)
		}
	}
}
