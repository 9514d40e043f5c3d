package consensus

import (
	"log/slog"
	"testing"
	"time"
)

func TestRaftLogger(t *testing.T) {
	withRig(t, "an error is repeated every ten minutes", func(t *testing.T, g *rig) {
		l := newRaftLogger(g.logger())
		l.Error("failed")
		l.Error("failed")
		l.Error("another")
		elapse(10*time.Minute - 1)
		l.Error("failed")
		same(t, "lines", []int{g.log.Count("INFO msg=failed\n"), g.log.Count("\n")}, []int{1, 2})
		elapse(1)
		l.Error("failed", "n", 1)
		l.Error("failed")
		same(t, "lines", []int{g.log.Count("msg=failed n=1 left_out=2\n"), g.log.Count("\n")}, []int{1, 3})
	})
	withRig(t, "normal events have low levels and are not counted", func(t *testing.T, g *rig) {
		l := newRaftLogger(slog.New(slog.NewTextHandler(&g.log, &slog.HandlerOptions{Level: levelTrace}))).With("k", 1).Named("n")
		for range 2 {
			l.Trace("m")
			l.Debug("m")
			l.Info("m")
			l.Warn("m")
			l.Error("failed to heartbeat to")
		}
		got := []int{g.log.Count("DEBUG-4 msg=m k=1"), g.log.Count("DEBUG msg=m k=1"), g.log.Count(`DEBUG msg="failed`)}
		same(t, "lines", got, []int{4, 4, 2})
		same(t, "name and arguments", []any{l.Name(), l.ImpliedArgs()}, []any{"n", []any{"k", 1}})
		l = newRaftLogger(g.logger())
		same(t, "enabled", []bool{l.IsTrace(), l.IsDebug(), l.IsInfo(), l.IsWarn(), l.IsError()}, []bool{false, false, false, false, true})
	})
}
