package acme

import (
	"encoding/json"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"grapevine/gateway/certs"
	"grapevine/internal/base/xslices"
	"grapevine/kv"
)

// source is the Source of the certificates that this package obtains.
const source = "acme"

// pair is a certificate with its private key in the store.
type pair struct {
	*certs.Certificate                    // nil if a file is missing or unreadable, or if the two don't match
	foreign            *certs.Certificate // the same, but never the default
	retired            *certs.Certificate // the same as foreign, but Retired
	wasForeign         bool               // see metadata.Foreign; the configuration may no longer say so
	authority          string
	stored             time.Time
	revs               [2]kv.Rev // of the two files
}

// readPair reads the files with a certificateKey. It returns before if they have not changed since.
func (m *Manager) readPair(view kv.View, name kv.Key, before pair) pair {
	chainEntry, _ := view.Get(name + ".crt")
	keyEntry, _ := view.Get(name + ".key")
	p := pair{revs: [2]kv.Rev{chainEntry.ModRev, keyEntry.ModRev}}
	if before.Certificate != nil && before.revs == p.revs {
		return before
	}
	chain, stored := m.load(view, name+".crt")
	key, _ := m.load(view, name+".key")
	if c, _, err := certs.Read(path.Base(string(name)), chain, key); err == nil {
		var described metadata
		data, _ := m.load(view, name+".json")
		_ = json.Unmarshal(data, &described) // the certificate is usable without it
		p.wasForeign = described.Foreign
		c.Source = source
		p.foreign = new(*c)
		p.foreign.NeverDefault = true
		p.retired = new(*p.foreign)
		p.retired.Retired = true
		p.Certificate, p.authority, p.stored = c, path.Base(path.Dir(path.Dir(string(name)))), stored
	}
	return p
}

// readPairs returns the usable certificates of all authorities by their certificateKey. While a stored pair can't
// be used, the result contains the one from before.
func (m *Manager) readPairs(view kv.View, before map[kv.Key]pair) map[kv.Key]pair {
	all := make(map[kv.Key]pair, len(before))
	for entry := range view.Under(certificatesPrefix) {
		text, isCertificate := strings.CutSuffix(string(entry.Key), ".crt")
		if !isCertificate {
			continue
		}
		name := kv.Key(text)
		if p := m.readPair(view, name, before[name]); p.Certificate != nil {
			all[name] = p
		} else if p, known := before[name]; known {
			all[name] = p
		}
	}
	return all
}

// toServe returns one certificate for each host, sorted by name. Beside hosts of tenants or announcements, only a certificate of
// the operator can become the default. config may be nil.
func (m *Manager) toServe(all map[kv.Key]pair, config *Config) (list []*certs.Certificate) {
	authority, now, best := authorityOf(config), time.Now(), map[string]pair{}
	for _, p := range xslices.ByKey(all) {
		if other, there := best[p.Name]; !there || p.precedes(other, authority, now) {
			best[p.Name] = p
		}
	}
	own, onlyOwn := ownNames(config)
	for _, name := range slices.Sorted(maps.Keys(best)) {
		switch p := best[name]; {
		case m.isRetired(config, name):
			list = append(list, p.retired)
		case own[name], onlyOwn && !p.wasForeign:
			list = append(list, p.Certificate)
		default:
			list = append(list, p.foreign)
		}
	}
	return list
}

// isRetired reports whether the certificate with a name may expire without harm: another one covers its host, or its
// customer has left. config may be nil.
func (m *Manager) isRetired(config *Config, name string) bool {
	if config == nil || strings.HasPrefix(name, "wildcard_") {
		return false
	}
	if _, requested := slices.BinarySearch(config.Hosts, name); requested {
		r, _ := readRecord(m.o.Store.View(), name)
		return r.Left || m.isCovered(config, name, config.origin(name))
	}
	return config.InUse != nil && !config.InUse[name]
}

// ownNames returns the names of the certificates for the operator's hosts, and whether there are no other hosts.
func ownNames(config *Config) (own map[string]bool, only bool) {
	if config == nil {
		return nil, true
	}
	own = map[string]bool{}
	for _, host := range config.Hosts {
		if !config.origin(host).IsForeign() {
			own[safe(host)] = true
		}
	}
	return own, len(own) == len(config.Hosts)
}

// precedes reports whether p is served instead of other: a certificate that has not expired, else the certificate of the
// configured authority, else the one that was stored last.
func (p pair) precedes(other pair, authority string, now time.Time) bool {
	if valid := now.Before(p.TLS.Leaf.NotAfter); valid != now.Before(other.TLS.Leaf.NotAfter) {
		return valid
	}
	if configured := p.authority == authority; configured != (other.authority == authority) {
		return configured
	}
	return p.stored.After(other.stored)
}
