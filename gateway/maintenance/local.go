package maintenance

import (
	"encoding/json"
	"fmt"
	"iter"
	"log/slog"
	"strings"
	"time"

	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
)

// A local maintenance affects this node only. It is for emergencies in which the cluster accepts no writes. It
// is stored on the node's disk, so it survives a restart. It lasts until its configured end, or until it is
// switched off on this node.

// localMaintenance is the key of the whole gateway's local maintenance. The keys for clusters are below it.
const localMaintenance = "maintenance"

// Keeper stores values durably on this node.
type Keeper interface {
	SetLocal(name string, value []byte) error
	DeleteLocal(name string) error
	LocalUnder(prefix string) iter.Seq2[string, []byte]
}

// keptWindow is a local maintenance as it is stored on disk: its author, the time of the write, and the JSON of its spec.Maintenance.
type keptWindow struct {
	By    string          `json:"by"`
	At    time.Time       `json:"at"`
	Value json.RawMessage `json:"value"`
}

// below returns key + "/" + cluster, the key of a cluster's maintenance. If cluster is empty, it returns key, which stands for the
// whole gateway.
func below(key, cluster string) string {
	return strings.TrimSuffix(key+"/"+cluster, "/")
}

// window decodes the stored maintenance of a cluster. It fails if the value is invalid or not enabled.
func (k keptWindow) window(cluster string) (*window, error) {
	key := below(plan.MaintenanceKey, cluster)
	decoded, err := spec.Decode(key, k.Value, spec.FormJSON)
	if err != nil {
		return nil, err
	}
	m := decoded.Value.(*spec.Maintenance)
	if !m.Enabled {
		return nil, fmt.Errorf("%s: is not enabled", key)
	}
	w := newWindow(cluster, m)
	w.local, w.by, w.at = true, k.By, k.At
	return w, nil
}

// ReadLocal loads the local maintenances that an earlier run has stored. It ignores unreadable ones, so that
// requests are served.
func (m *State) ReadLocal(logger *slog.Logger) {
	for name, data := range m.keeper.LocalUnder(localMaintenance) {
		var k keptWindow
		cluster := plan.MaintainedCluster(plan.MaintenanceKey + name[len(localMaintenance):])
		err := json.Unmarshal(data, &k)
		if err == nil {
			m.local[cluster], err = k.window(cluster)
		}
		if err != nil {
			delete(m.local, cluster)
			logger.Error("local maintenance is unreadable and has no effect", "cluster", cluster, "err", err)
		}
	}
}

// BeginLocal stores a local maintenance. The next call of Use puts it into effect.
func (m *State) BeginLocal(cluster string, value []byte, by string) error {
	k := keptWindow{By: by, At: m.now().UTC(), Value: value}
	w, err := k.window(cluster)
	if err != nil {
		return err
	}
	data, err := json.Marshal(k)
	if err != nil {
		return err
	}
	if err := m.keeper.SetLocal(below(localMaintenance, cluster), data); err != nil {
		return err
	}
	m.local[cluster] = w
	return nil
}

// EndLocal deletes the local maintenance of a cluster, and reports whether it existed. The next call of Use puts that into effect.
func (m *State) EndLocal(cluster string) (was bool, err error) {
	if m.local[cluster] == nil {
		return false, nil
	}
	if err := m.keeper.DeleteLocal(below(localMaintenance, cluster)); err != nil {
		return true, err
	}
	delete(m.local, cluster)
	return true, nil
}

// Local returns the values of the local maintenances by cluster.
func (m *State) Local() map[string]*spec.Maintenance {
	values := map[string]*spec.Maintenance{}
	for cluster, w := range m.local {
		values[cluster] = w.spec
	}
	return values
}
