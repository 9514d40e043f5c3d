package consensus

import (
	"log/slog"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

func TestOpenNamesTheInvalidOption(t *testing.T) {
	withRig(t, "options", func(t *testing.T, g *rig) {
		valid := g.options("a")
		defer valid.Listener.Close()
		for _, row := range []struct {
			change func(*Options)
			want   string
		}{
			{func(o *Options) { o.Node = "" }, "want an id without a dot"},
			{func(o *Options) { o.Node = "a.1" }, "want an id without a dot"},
			{func(o *Options) { o.Server = "b.1" }, "does not belong to node"},
			{func(o *Options) { o.Address = "" }, "Address is required"},
			{func(o *Options) { o.Store = nil }, "are required"},
			{func(o *Options) { o.Listener = nil }, "are required"},
			{func(o *Options) { o.Dial = nil }, "are required"},
			{func(o *Options) { o.Timing.Heartbeat = 1 }, "too low"},
		} {
			o := valid
			row.change(&o)
			wantText(t, errOf(Open(o)), row.want)
		}
	})
}

func TestTimingConfiguresRaft(t *testing.T) {
	o := Options{Logger: slog.New(slog.DiscardHandler), Timing: Timing{Heartbeat: 4 * time.Second, SnapshotInterval: time.Hour, SnapshotEntries: 5, TrailingEntries: 6}}
	c := o.config("a")
	same(t, "times", []time.Duration{c.HeartbeatTimeout, c.ElectionTimeout, c.LeaderLeaseTimeout, c.SnapshotInterval},
		[]time.Duration{4 * time.Second, 4 * time.Second, 2 * time.Second, time.Hour})
	same(t, "entries", []uint64{c.SnapshotThreshold, c.TrailingLogs}, []uint64{5, 6})
	same(t, "switches", []bool{c.BatchApplyCh, c.ShutdownOnRemove, c.NoSnapshotRestoreOnStart, c.NoLegacyTelemetry}, []bool{true, false, true, true})
	same(t, "has a logger", c.Logger != nil, true)
	must(t, raft.ValidateConfig(c))
}

func TestOptionsReachRequests(t *testing.T) {
	withRig(t, "without a logger", func(t *testing.T, g *rig) {
		r := g.open("a", func(o *Options) {
			o.Logger = nil
			o.Timing.Heartbeat = time.Minute
			o.LeaderTimeout = time.Second
			o.Voters = func() (all, unreachable []string) { return []string{"x"}, []string{"x"} }
		})
		same(t, "heartbeat of the transport", r.transport.heartbeat, time.Minute)
		wantText(t, errOf(r.Read(t.Context())), "no quorum: 0 of 1 voters can be reached, but not x")
		servers, index := r.Configuration()
		same(t, "configuration", []int{len(servers), int(index)}, []int{0, 0})
	})
}
