package gateway

import (
	"cmp"
	"encoding/json"
	"iter"
	"log/slog"
	"strings"

	"grapevine/gateway/plan"
	"grapevine/kv"
)

// A key whose value can't be served is quarantined: its last good version stays live until there is a valid
// value. That version is stored on this node's disk, so that it is served after a restart too. If that version
// is less strict than the new value, or the fault is in a field that controls access, the route responds with 503
// instead.

// Keeper stores values durably on this node.
type Keeper interface {
	SetLocal(name string, value []byte) error
	DeleteLocal(name string) error
	LocalUnder(prefix string) iter.Seq2[string, []byte]
	// AwaitLocals returns when the values that were set are on disk, or with the reason why they are not.
	AwaitLocals() error
}

// keepPrefix, followed by a key, is the name under which the Keeper stores that key's last good version.
const keepPrefix = "quarantine/"

// storedVersion is the last good version of a key, as it is stored on disk.
type storedVersion struct {
	Rev   string          `json:"rev"`
	Value json.RawMessage `json:"value"`
}

// loadLastGood loads the last good versions that an earlier run has stored.
func loadLastGood(keeper Keeper, logger *slog.Logger) map[kv.Key]*plan.Version {
	versions := map[kv.Key]*plan.Version{}
	for name, data := range keeper.LocalUnder(keepPrefix) {
		key := kv.Key(strings.TrimPrefix(name, keepPrefix))
		var k storedVersion
		var rev kv.Rev
		err := json.Unmarshal(data, &k)
		if err == nil {
			rev, err = kv.ParseRev(k.Rev, 0)
		}
		if err != nil {
			logger.Error("last good version on disk is unreadable", "key", key, "err", err)
			continue
		}
		if d := plan.Decode(key, k.Value, rev); len(d.Faults) == 0 {
			versions[key] = d
		}
	}
	return versions
}

// saveLastGood updates the versions on disk when a plan goes live: it saves the last good versions of newly
// quarantined keys, and deletes versions that are no longer needed.
func (g *Gateway) saveLastGood(p *plan.Plan) {
	g.computing.Unlock()
	defer g.computing.Lock()
	for key := range g.savedVersions {
		if v := p.Results.Get(string(key)); (v == nil || !v.Quarantined) && !p.View.Overlay().Has(key) {
			delete(g.savedVersions, key)
			g.logIf(g.options.Keeper.DeleteLocal(keepPrefix+string(key)), "old last good version was not deleted from disk", key)
		}
	}
	for key, v := range p.Quarantined() {
		if v.Last == nil || g.savedVersions[key] == v.Last {
			continue
		}
		if err := g.saveVersion(key, v.Last); err != nil {
			g.logIf(err, "last good version was not saved", key) // retried with the next plan
			continue
		}
		g.savedVersions[key] = v.Last
	}
}

// saveVersion stores the last good version of a key on disk.
func (g *Gateway) saveVersion(key kv.Key, good *plan.Version) error {
	data, err := json.Marshal(storedVersion{Rev: good.Rev.String(), Value: good.JSON})
	if err != nil {
		return err
	}
	return g.options.Keeper.SetLocal(keepPrefix+string(key), data)
}

// logIf logs an error about a key, unless err is nil.
func (g *Gateway) logIf(err error, message string, key kv.Key) {
	if err != nil {
		g.logger.Error(message, "key", key, "err", err)
	}
}

// environment returns the gateway's state that a plan needs in addition to the configuration.
func (g *Gateway) environment() plan.Environment {
	return plan.Environment{
		LastGood: g.lastGood, Secrets: g.options.Secrets, FileRoots: g.options.FileRoots, Steps: g.options.Steps, Listeners: g.options.Listeners,
		FormerServices: g.formerServices(),
		Now:            g.options.Now, LocalMaintenance: g.maintenance.Local(), LocalServices: g.localServices, NodeID: g.options.NodeID, IsLocal: g.options.IsLocal,
	}
}

// lastGood returns the last good version of a key from the live table or, failing that, from disk. It returns nil if there is none,
// and never returns the value of a canary.
func (g *Gateway) lastGood(key kv.Key) *plan.Version {
	live := g.live
	if live != nil && canaryOverlay(live.View).Has(key) {
		live = cmp.Or(g.Table().stable, &Table{}).plan
	}
	if live != nil {
		if v := live.Results.Get(string(key)); v != nil && cmp.Or(v.Good, v.Last) != nil {
			return cmp.Or(v.Good, v.Last)
		}
	}
	return g.savedVersions[key]
}
