package maintenance

import (
	"encoding/json"
	"slices"
	"time"

	"grapevine/gateway/restart"
	"grapevine/gateway/spec"
)

// Export returns the maintenances that have begun, for Import in another process.
func (m *State) Export() (list []restart.Window) {
	if ws := m.windows.Load(); ws != nil {
		for _, w := range ws.list {
			if !w.pending {
				list = append(list, restart.Window{Cluster: w.cluster, Local: w.local, Value: string(spec.Encode(w.spec))})
			}
		}
	}
	return list
}

// Import takes the place of Use in a process without a store. It reports whether the maintenances have changed.
func (m *State) Import(list []restart.Window) bool {
	if slices.Equal(list, m.Export()) {
		return false
	}
	ws := &Windows{now: m.now, byCluster: map[string][]*window{}}
	for _, imported := range list {
		value := new(spec.Maintenance)
		if json.Unmarshal([]byte(imported.Value), value) != nil { // a newer release may have other values
			value = &spec.Maintenance{Enabled: true}
		}
		w := newWindow(imported.Cluster, value)
		w.local = imported.Local
		ws.add(w, m.windows.Load(), time.Now())
	}
	ws.forReads = ws.withoutAllowedReads()
	m.windows.Store(ws)
	m.changed.Notify()
	return true
}
