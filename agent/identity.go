package agent

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"
	"time"

	"grapevine/agent/identity"
	"grapevine/internal/base/fsync"
)

// nodeID returns the node's id, and creates it at the first start.
func (d *dataDir) nodeID(now time.Time) (string, error) {
	path := d.file("node.id")
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		id := newNodeID(now)
		if err = fsync.WriteFile(path, []byte(id+"\n")); err == nil {
			return id, nil
		}
	}
	if err != nil {
		return "", dataDirError(d.path, err)
	}
	id := strings.TrimSpace(string(data))
	if identity.CheckNodeID(id) != nil {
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
	var random [10]byte
	rand.Read(random[:])
	var id [26]byte
	putDigits(id[:10], uint64(now.UnixMilli()))
	putDigits(id[10:18], bigEndian40(random[:5]))
	putDigits(id[18:], bigEndian40(random[5:]))
	return string(id[:])
}

// putDigits writes the low bits of n to digits, the lowest last.
func putDigits(digits []byte, n uint64) {
	for i := len(digits) - 1; i >= 0; i-- {
		digits[i] = crockford[n&31]
		n >>= 5
	}
}

func bigEndian40(b []byte) (n uint64) {
	for _, x := range b[:5] {
		n = n<<8 | uint64(x)
	}
	return n
}
