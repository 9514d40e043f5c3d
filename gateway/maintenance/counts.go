package maintenance

import "slices"

// maxRemembered is the number of switched-off windows whose counts are kept.
const maxRemembered = 100

// remember keeps the counts of ws readable after its windows are switched off.
func (m *State) remember(ws *Windows) {
	recent := &Windows{list: slices.Clone(ws.list)}
	if before := m.recent.Load(); before != nil {
		for _, w := range before.list {
			if ws.same(w) == nil && len(recent.list) < len(ws.list)+maxRemembered {
				recent.list = append(recent.list, w)
			}
		}
	}
	m.recent.Store(recent)
}

// Counts returns the counts of a cluster's running window, or else of its last one.
func (m *State) Counts(cluster string, local, planned bool) (held, turnedAway int64) {
	w := m.recent.Load().find(cluster, local, planned)
	if w == nil {
		return 0, 0
	}
	return w.tally.held.Load(), w.tally.turnedAway.Load()
}
