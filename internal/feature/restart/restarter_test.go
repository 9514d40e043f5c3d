package restart

import (
	"strings"
	"testing"

	"grapevine/internal/base/systemd"
)

func TestRefusalSaysWhatToDo(t *testing.T) {
	manager, process := systemd.New("/run/notify", 0), new(Process)
	for _, c := range []struct {
		o      Options
		system string
		pid    int
		want   string
	}{
		{Options{Manager: manager, Process: process}, "linux", 2, ""},
		{Options{Manager: manager, Process: process}, "linux", 1, "replace the containers"},
		{Options{Manager: manager, Process: process}, "darwin", 2, "only on Linux"},
		{Options{Process: process}, "linux", 2, "Type=notify"},
		{Options{Manager: systemd.New("", 0), Process: process}, "linux", 2, "Type=notify"},
		{Options{Manager: manager}, "linux", 2, "with its supervisor"},
		{Options{Manager: manager, Process: process, InMemory: true}, "linux", 2, "no data directory"},
	} {
		got := New(c.o).unsupported(c.system, c.pid)
		if !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}
