package cli

import (
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/fstest"
)

func TestRunCheck(t *testing.T) {
	busy, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer busy.Close()
	files := fstest.MapFS{
		"good.yaml":           {Data: []byte("routes: {r: {path: /, respond: {}}}")},
		"typo.yaml":           {Data: []byte("rotes: {}")},
		"refers.yaml":         {Data: []byte("routes: {r: {path: /, cluster: stored}}")},
		"used/node.id":        {Data: []byte("01mb53hwkkbekfd9vehm1gbcb3\n")},
		"used/kv.db":          {Data: []byte("opening this store would fail")},
		"used/last-good.json": {Data: []byte(`{"routes":{}}`)},
		"newer/format":        {Data: []byte("99")},
	}
	for _, c := range []struct {
		variables, flags string
		exit             int
		want             string // "": no warning
	}{
		{"", "-f good.yaml --http " + busy.Addr().String(), 0, ""},
		{"", "--no-gateway --data-dir used", 3, "needs a gateway"},
		{"", "-f typo.yaml", 3, "rotes"},
		{"", "-f typo.yaml --data-dir used --keep-last-good", 3, "rotes"},
		{"", "-f refers.yaml", 3, "no such cluster"},
		{"", "-f refers.yaml --data-dir used", 3, "only a running node"},
		{"", "-f good.yaml --data-dir used --https :0 --cert missing.pem", 3, "missing.pem"},
		{"", "--admin :0 --admin-cert missing.pem", 3, "missing.pem"},
		{"", "--data-dir newer", 3, "99"},
		{"", "--data-dir good.yaml/data", 3, "not a directory"},
		{"", "--socket missing/agent.sock", 3, "socket listener"},
		{"", "--socket good.yaml", 3, "not a socket"},
		{"", "--data-dir new/data --socket new/agent.sock", 0, ""},
		{"", "--http :8123 --metrics 127.0.0.1:8123", 3, "has this address too"},
		{"", "--http :0 --metrics :0", 0, ""},
		{"", "--leave-on-stop", 3, "may vote"},
		{"", "--bootstrap-expect 1 --join 127.0.0.1:1 --keep-secret file:missing/secret", 3, "--keep-secret"},
		{"", "--bootstrap-expect 1 --join 127.0.0.1:1 --keep-secret file:used/secret", 0, ""},
		{"", "--advertise name", 3, "--advertise"},
		{"", "--discovery-dns name", 3, "--discovery-dns"},
		{"AGENT_GRACE=soon", "", 3, "--grace"},
		{"", "--admin-cert missing.pem", 0, "--admin-cert has no effect"},
		{"", "--admin-key missing.pem", 0, "--admin-key has no effect"},
		{"AGENT_CONFIG_DIR=used", "-f good.yaml", 0, "AGENT_CONFIG_DIR has no effect"},
		{"AGENT_NODE=a", "--node b", 0, "AGENT_NODE has no effect"},
		{"AGENT_NODE=a AGENT_REGION=eu AGENT_DEV=true", "--node a --region=", 0, ""},
		{"CONSUL_NAMESPACE=a", "", 0, "CONSUL_NAMESPACE has no effect"},
		{"CONSUL_HTTP_TOKEN=a", "", 0, "without CONSUL_HTTP_ADDR"},
		{"CONSUL_HTTP_TOKEN=a CONSUL_UI_SERVICE_HOST=b CONSUL_HTTP_ADDR=" + busy.Addr().String(), "", 0, ""},
	} {
		t.Run(c.variables+" "+c.flags, func(t *testing.T) {
			t.Chdir(t.TempDir())
			if err := os.CopyFS(".", files); err != nil {
				t.Fatal(err)
			}
			for setting := range strings.FieldsSeq(c.variables) {
				name, value, _ := strings.Cut(setting, "=")
				t.Setenv(name, value)
			}
			before, _ := filepath.Glob("*/*")
			r := call("", strings.Fields("run --check "+c.flags)...)
			if r.exit != c.exit || !strings.Contains(r.stderr, c.want) {
				t.Errorf("got %d, %q; want %d, %q", r.exit, r.stderr, c.exit, c.want)
			}
			if c.want == "" && strings.Contains(r.stderr, "WARN") {
				t.Errorf("got a warning: %s", r.stderr)
			}
			if after, _ := filepath.Glob("*/*"); !slices.Equal(before, after) {
				t.Errorf("the files have changed from %q to %q", before, after)
			}
		})
	}
}

func TestErrorHasPriorityOnlyInJournal(t *testing.T) {
	for otherInode, want := range []string{"<3>error:", "error:"} {
		file, err := os.Create(filepath.Join(t.TempDir(), "log"))
		if err != nil {
			t.Fatal(err)
		}
		defer file.Close()
		var stat syscall.Stat_t
		if err := syscall.Stat(file.Name(), &stat); err != nil {
			t.Fatal(err)
		}
		t.Setenv("JOURNAL_STREAM", fmt.Sprintf("%d:%d", stat.Dev, stat.Ino+uint64(otherInode)))
		Main([]string{"run", "--grace", "soon"}, nil, io.Discard, file)
		if got, err := os.ReadFile(file.Name()); !strings.HasPrefix(string(got), want) {
			t.Errorf("got %q, %v; want the prefix %q", got, err, want)
		}
	}
}
