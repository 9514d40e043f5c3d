package restart

import (
	"maps"
	"time"

	"grapevine/internal/base/finding"
)

// OldProcess describes the process before the last restart, while it finishes its exchanges.
type OldProcess struct {
	PID         int              `json:"pid" doc:"the process id"`
	Version     string           `json:"version" doc:"its version"`
	Until       time.Time        `json:"until,omitzero" doc:"when it ends the exchanges that remain; absent until the new process is ready"`
	Requests    int              `json:"requests" doc:"its forwarded requests in progress"`
	Streams     int              `json:"streams" doc:"its WebSockets and event streams"`
	Connections int              `json:"connections" doc:"its connections of clients"`
	Tunnels     int              `json:"tunnels,omitempty" doc:"the tunnels of instances that it still has, also for the requests of other nodes"`
	Clusters    map[string]int64 `json:"clusters,omitempty" doc:"its requests and streams by cluster"`
	Silent      bool             `json:"silent,omitempty" doc:"it doesn't answer, so the numbers are old, and it counts as busy"`
}

// Status returns nil if the process has ended.
func (p *Predecessor) Status() *OldProcess {
	report, answers := p.ask()
	if p.isGone() {
		return nil
	}
	clusters := maps.Clone(report.Clusters)
	maps.DeleteFunc(clusters, func(id string, open int64) bool { return id == "" || open == 0 })
	p.mu.Lock()
	defer p.mu.Unlock()
	return &OldProcess{
		PID: p.state.PID, Version: p.state.Version, Until: p.until, Silent: !answers,
		Requests: report.Requests, Streams: report.Streams, Connections: report.Connections, Tunnels: report.Tunnels, Clusters: clusters,
	}
}

// Alarms reports that this process has replaced a successor that failed.
func (p *Predecessor) Alarms() (alarms finding.Alarms) {
	if p != nil && p.state.Failure != "" && !isRunning(p.state.Path) {
		alarms.Add(finding.RestartFailed,
			"the installed program %s isn't running, and version %s serves instead: %s", p.state.Path, p.state.Version, p.state.Failure)
	}
	return alarms
}
