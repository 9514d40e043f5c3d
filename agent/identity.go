package agent

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"
	"time"

	"grapevine/agent/nodeauth"
	"grapevine/internal/base/diskwatch"
)

// nodeID returns the node's id, and creates it at the first start.
func (d *dataDir) nodeID(now time.Time) (string, error) {
	path := d.file("node.id")
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		id := newNodeID(now)
		if err = diskwatch.WriteFile(path, []byte(id+"\n")); err == nil {
			return id, nil
		}
	}
	if err != nil {
		return "", dataDirError(d.path, err)
	}
	id := strings.TrimSpace(string(data))
	if nodeauth.CheckNodeID(id) != nil {
		return "", fmt.Errorf("node id %q: %.40q is not a node id; restore the file from a backup, or remove it to make this a new node", path, id)
	}
	return id, nil
}

// crockford are the digits of Crockford's base 32, which avoids letters that look alike. ULIDs may use either
// case.
const crockford = "0123456789abcdefghjkmnpqrstvwxyz"

// newNodeID returns a ULID in lower case: 48 bits of milliseconds since 1970 and 80 random bits, with 5 bits per
// digit. So ids sort by age.
func newNodeID(now time.Time) string {
	id := make([]byte, 26)
	rand.Read(id)
	for i := range 10 { // the time replaces the first digits
		id[9-i] = byte(now.UnixMilli() >> (5 * i))
	}
	for i, n := range id {
		id[i] = crockford[n&31]
	}
	return string(id)
}
