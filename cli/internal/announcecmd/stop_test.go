package announcecmd

import (
	"testing"
	"time"
)

func TestDrainInAContainerEndsBeforeItsDefaultLimit(t *testing.T) {
	for _, c := range []struct {
		pid        int
		kubernetes string
		want       time.Duration
	}{{1, "10.0.0.1", 20 * time.Second}, {7, "10.0.0.1", 20 * time.Second}, {1, "", 7 * time.Second}, {4711, "", 0}} {
		getenv := func(name string) string { return map[string]string{"KUBERNETES_SERVICE_HOST": c.kubernetes}[name] }
		if got := containerLimit(c.pid, getenv); got != c.want {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}
