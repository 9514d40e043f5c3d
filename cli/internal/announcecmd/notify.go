package announcecmd

import (
	"context"
	"os"
	"time"

	"grapevine/announce"
	"grapevine/internal/base/systemd"
)

// notifyWithin limits the wait for the gateways, because systemd must not stop a working service for the lack of an agent.
const notifyWithin = 5 * time.Second

// takeNotifySocket must be called before the command starts, which could otherwise report its readiness too early.
func (w *wrapper) takeNotifySocket() {
	path := os.Getenv("NOTIFY_SOCKET")
	if path == "" {
		w.Config.Logger.Warn("--notify has no effect, because NOTIFY_SOCKET is not set: the unit needs Type=notify")
		return
	}
	w.systemd = systemd.New(path, 0)
	_ = os.Unsetenv("NOTIFY_SOCKET") // it never fails on Unix
}

// notifyReady reports to systemd when all gateways have applied the announcement, or after notifyWithin. started receives
// the announcer, which can take longer than that if the agent hangs.
func (w *wrapper) notifyReady(ctx context.Context, started <-chan *announce.Announcer) {
	late := time.After(notifyWithin)
	var applied <-chan struct{}
	for {
		select {
		case <-ctx.Done():
			return
		case a := <-started:
			applied = a.Ready()
			continue
		case <-applied:
		case <-late:
			w.Config.Logger.Warn("not all gateways have confirmed the announcement; reporting readiness to systemd anyway", "after", notifyWithin)
		}
		if err := w.systemd.Report("READY=1"); err != nil {
			w.Config.Logger.Error("readiness can't be reported to systemd", "err", err)
		}
		return
	}
}
