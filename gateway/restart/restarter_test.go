package restart

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"grapevine/internal/base/systemd"
)

func TestRefusalSaysWhatToDo(t *testing.T) {
	manager, process := systemd.New("/run/notify", 0), new(Process)
	for _, c := range []struct {
		o             Options
		system        string
		endsContainer bool
		want          string
	}{
		{Options{Manager: manager, Process: process}, "linux", false, ""},
		{Options{Manager: manager, Process: process}, "linux", true, "replace the containers"},
		{Options{Manager: manager, Process: process}, "darwin", false, "only on Linux"},
		{Options{Process: process}, "linux", false, "Type=notify"},
		{Options{Manager: systemd.New("", 0), Process: process}, "linux", false, "Type=notify"},
		{Options{Manager: manager}, "linux", false, "with its supervisor"},
		{Options{Manager: manager, Process: process, InMemory: true}, "linux", false, "no data directory"},
	} {
		got := New(c.o).unsupported(c.system, c.endsContainer)
		if !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

func TestEndsContainer(t *testing.T) {
	t.Setenv("NOTIFY_SOCKET", "/run/notify")
	for name, c := range map[string]struct {
		pid, parent int
		initEnviron string // "" if it can't be read
		invocation  string
		want        bool
	}{
		"process 1":                  {1, 0, "A=1", "", true},
		"below an init":              {7, 1, "A=1\x00NOTIFY_SOCKET=/run/notify\x00", "", true},
		"below an init and a script": {8, 7, "NOTIFY_SOCKET=/run/notify", "", true},
		"below another user's init":  {7, 1, "", "", true},
		"systemd":                    {7, 1, "", "id", false},
		"systemd in a container":     {7, 1, "NOTIFY_SOCKET=/run/notify/host", "id", false},
		"another supervisor":         {8, 7, "", "", false},
	} {
		t.Setenv("INVOCATION_ID", c.invocation)
		path := filepath.Join(t.TempDir(), "environ")
		if c.initEnviron != "" {
			if err := os.WriteFile(path, []byte(c.initEnviron), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		if got := endsContainer(c.pid, c.parent, path); got != c.want {
			t.Errorf("%s: got %t, want %t", name, got, c.want)
		}
	}
}
