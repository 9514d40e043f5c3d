package usage

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"

	"grapevine/internal/base/bounded"
	"grapevine/internal/base/fsync"
)

// The file has quotasMagic, the node's origin (4 bytes), Counts.Data, and a CRC-32 of all that. An empty file whose name
// ends with completeSuffix says that the node has counted nothing since.
const (
	quotasMagic    = "grapevine quotas 1\n"
	completeSuffix = ".complete"
)

// Load reads the counts in a file, and must be called before any request is counted. A missing file has no counts. A damaged
// one is renamed, so that it is not overwritten.
func (q *Quotas) Load(path string) error {
	complete := os.Remove(path+completeSuffix) == nil && fsync.Folder(filepath.Dir(path)) == nil
	data, err := readFile(path, quotasMagic)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		q.damaged = path + ".damaged"
		return errors.Join(err, os.Rename(path, q.damaged))
	}
	r := reader{data: data}
	origin := uint32(r.fixed(4))
	// Continuing the count saves memory on all nodes. After a crash, they may know a higher one, which would hide new requests.
	if complete {
		q.origin = origin
	}
	return q.merge(Counts{Data: r.data})
}

// Keep saves the counts to a file while they change, and once more when ctx is done. No request may be counted after that.
func (q *Quotas) Keep(ctx context.Context, path string, logger *slog.Logger) {
	q.sharing.Keep(ctx, path, logger)
	if len(*q.ledgers.Load()) > 0 && q.saveFailure.Load() == nil {
		_ = fsync.WriteFile(path+completeSuffix, nil) // without it, the next start only begins a new count
	}
}

func (q *Quotas) save(path string) (size int, err error) {
	data := binary.BigEndian.AppendUint32([]byte(quotasMagic), q.origin)
	for shard := range quotaShards {
		data = q.appendShard(data, shard, false)
	}
	if len(data)+4 > maxFile {
		err = fmt.Errorf("they need more than %s", bounded.Size(maxFile))
	} else {
		err = writeFile(path, data)
	}
	if err != nil {
		q.saveFailure.Store(new(err.Error()))
	} else {
		q.saveFailure.Store(nil)
	}
	return len(data), err
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}
