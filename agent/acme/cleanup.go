package acme

import (
	"encoding/json"
	"path"
	"slices"
	"strings"
	"time"

	"grapevine/kv"
)

// expiredFor is how long a certificate or a pause is kept after it has expired.
const expiredFor = 24 * time.Hour

// oldRecords returns the deletions of the records of hosts that are gone or covered. See resume for those that stay.
func (t *term) oldRecords(now *reading) (old []kv.Op) {
	view := t.o.Store.View()
	for _, prefix := range []string{problemsPrefix, progressPrefix} {
		for entry := range view.Under(prefix) {
			var r record
			_ = json.Unmarshal(entry.Value, &r) // no host wants an unreadable record
			needed := r.Retry > 0 && t.o.Now().Before(r.Next)
			if now.wants(r.Host) {
				needed = !t.isCovered(now.config, r.Host, now.config.origin(r.Host))
			}
			if !needed {
				old = append(old, kv.Delete(entry.Key))
			}
		}
	}
	return old
}

// expired returns the deletions of pauses that have ended, of budgets that have refilled, and of expired certificates that
// are not renewed.
func (t *term) expired(now *reading) (old []kv.Op) {
	view, known, renewed := t.o.Store.View(), *t.pairs.Load(), map[kv.Key]bool{}
	for _, name := range now.hosts {
		renewed[certificateKey(t.authority, name)] = !t.isCovered(now.config, name, now.config.origin(name))
	}
	for entry := range view.Under(pausesPrefix) {
		var p pause
		if json.Unmarshal(entry.Value, &p) != nil || -t.until(p.Until) > expiredFor {
			old = append(old, kv.Delete(entry.Key))
		}
	}
	for entry := range view.Under(budgetsPrefix) {
		var u usage
		if json.Unmarshal(entry.Value, &u) != nil || -t.until(u.At) > week {
			old = append(old, kv.Delete(entry.Key))
		}
	}
	for entry := range view.Under(certificatesPrefix) {
		name, isCertificate := strings.CutSuffix(string(entry.Key), ".crt")
		if !isCertificate || renewed[kv.Key(name)] {
			continue
		}
		if p := t.readPair(view, kv.Key(name), known[kv.Key(name)]); p.Certificate != nil && -t.until(p.TLS.Leaf.NotAfter) > expiredFor {
			old = append(old, kv.DeleteRange(path.Dir(name)))
		}
	}
	return old
}

func (t *term) remove(deletions []kv.Op) {
	t.writeInParts(deletions, "removal of old certificates and problems", "can't clean up after ACME")
}

// writeInParts writes any number of operations. It logs the warning and stops if a write fails.
func (t *term) writeInParts(all []kv.Op, what, warning string) {
	for ops := range slices.Chunk(all, 1000) { // within the limits of a transaction
		if _, err := t.write(t.running, what, ops...); err != nil {
			t.o.Logger.Warn(warning, "err", err)
			return
		}
	}
}
