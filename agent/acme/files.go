package acme

import (
	"encoding/json"
	"hash/crc32"
	"slices"

	"grapevine/internal/base/xslices"
	"grapevine/kv"
)

// filesKey has the sorted checksums of what the leader's files add to the hosts, see Config.FromFiles. So another node
// can tell that a host from its own files will not be ordered. The names would be too long, and may contain variables.
const filesKey kv.Key = "cluster/acme-files"

// maxChecksums keeps the value within kv.MaxValueBytes. A list of this length is incomplete, and excludes no host.
const maxChecksums = 20_000

const unknownToLeader = "only the files of this node request it, but the leader orders the certificates: put it into the store, or into the files of all voters"

func checksum(source string) uint32 { return crc32.ChecksumIEEE([]byte(source)) }

func readChecksums(view kv.View) (sums []uint32) {
	entry, _ := view.Get(filesKey)
	_ = json.Unmarshal(entry.Value, &sums) // a missing key has none
	return sums
}

// publishFiles updates filesKey. c may be nil.
func (t *term) publishFiles(c *Config) {
	var sums []uint32
	if c != nil {
		for _, source := range c.FromFiles {
			sums = append(sums, checksum(source))
		}
	}
	sums = xslices.Distinct(sums)
	sums = xslices.First(sums, maxChecksums)
	if slices.Equal(sums, readChecksums(t.o.Store.View())) {
		return
	}
	if _, err := t.write(t.lasting, "hosts in the leader's files", putJSON(filesKey, sums)); err != nil {
		t.o.Logger.Warn("can't record which hosts the files of the leader have", "err", err)
	}
}

// leaderLacks returns a function that reports whether the leader doesn't know a host of c.
func (m *Manager) leaderLacks(view kv.View, c *Config) func(host string) bool {
	if len(c.FromFiles) == 0 || m.o.Leads() {
		return func(string) bool { return false }
	}
	sums := readChecksums(view)
	return func(host string) bool {
		source, fromFiles := c.FromFiles[host]
		_, known := slices.BinarySearch(sums, checksum(source))
		return fromFiles && !known && len(sums) < maxChecksums
	}
}
