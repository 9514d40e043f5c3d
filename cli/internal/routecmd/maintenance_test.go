package routecmd

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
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

func TestAdviceOnStreams(t *testing.T) {
	for _, test := range []struct {
		window  string
		streams int64
		want    string
	}{
		{`{"hold":"20s","grace":"30s"}`, 0, ""},
		{`{"hold":"30s","grace":"30s"}`, 1, "--end-streams"},
		{`{"hold":"20s","grace":"5s"}`, 100, ""},
		{`{"hold":"20s","grace":"5s","drainPerSecond":5}`, 100, "--end-streams"},
		{`{"hold":"20s","grace":"30s","endStreams":true,"drainPerSecond":5}`, 100, ""},
		{`{"hold":"20s","grace":"30s","endStreams":true,"drainPerSecond":5}`, 101, "drainPerSecond"},
	} {
		var w windowTimes
		if err := json.Unmarshal([]byte(test.window), &w); err != nil {
			t.Fatal(err)
		}
		got := w.adviceOnStreams(test.streams)
		if !strings.Contains(got, test.want) || (test.want == "" && got != "") {
			t.Errorf("%s with %d streams: got %q, want %q", test.window, test.streams, got, test.want)
		}
	}
}
