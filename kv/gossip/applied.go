package gossip

import (
	"time"

	"grapevine/kv"
)

// Applied is the state that a node reports to serve.
type Applied struct {
	Rev       kv.Rev
	TableHash string // of its routing table, as reported
	// Err is why the node could not apply a later revision. It is empty without a problem.
	Err string
	// Since is when this node first received Rev and TableHash.
	Since time.Time
}

// report is a node's latest Applied with its number.
type report struct {
	seq     uint64 // rises with each report during a boot; 0: no report yet
	applied Applied
}

// reported records a member's report if it is newer than the last one.
func (m *members) reported(name string, r report) {
	m.mu.Lock()
	defer m.mu.Unlock()
	e := m.entries[name]
	if e == nil || r.seq < e.report.seq || r.seq == e.report.seq && r.applied.Err == e.report.applied.Err {
		return
	}
	if r.seq == e.report.seq && len(r.applied.Err) < len(e.report.applied.Err) {
		return // the same report with a shortened error
	}
	r.applied.Since = time.Now()
	if r.applied.Rev == e.report.applied.Rev && r.applied.TableHash == e.report.applied.TableHash {
		r.applied.Since = e.report.applied.Since
	}
	e.report = r
	m.appliedChanged.Notify()
}

// applied returns the latest report of each node.
func (m *members) applied() map[NodeID]Applied {
	m.mu.Lock()
	defer m.mu.Unlock()
	all := make(map[NodeID]Applied, len(m.entries))
	for id, e := range m.best() {
		if e.report.seq > 0 {
			all[id] = e.report.applied
		}
	}
	return all
}
