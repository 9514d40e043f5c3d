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

	"grapevine/internal/base/dirgate"
	"grapevine/internal/base/diskwatch"
	"grapevine/internal/base/userinput"
)

// The file has quotasMagic, the node's origin (4 bytes), Counts.Data, and a CRC-32 of all that. From feature level 4, the data
// begins with blocks that have no accounts, which earlier releases skip: one for the node's origin and each former one. Their
// period is the day of the save.
//
// A file whose name ends with completeSuffix says that the node has counted nothing since. It has the result of fingerprint.
const (
	quotasMagic    = "grapevine quotas 1\n"
	completeSuffix = ".complete"
	// mostFormer limits Quotas.former. Only a node that crashes so often without reaching another can lose requests by it.
	mostFormer = 8
)

// Load reads the counts in a file, and must be called before any request is counted. A missing file has no counts. A damaged
// one is renamed, so that it is not overwritten.
func (q *Quotas) Load(path string) error {
	q.file = path
	mark, _ := userinput.ReadFile(path+completeSuffix, 1<<10) // without it, the node only begins a new count
	complete := os.Remove(path+completeSuffix) == nil && diskwatch.SyncFolder(filepath.Dir(path)) == nil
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
	// Continuing the count saves memory on all nodes. After a crash or with a backup, they may know a higher one, which would hide
	// new requests. So would another node that counts under the same origin.
	if complete && string(mark) == q.fingerprint(path, origin) {
		q.origin = origin
	} else {
		q.former = []uint32{origin}
	}
	const head = 8
	for len(r.data) > head && r.data[head] == 0 {
		day := Period(r.fixed(4))
		former := uint32(r.fixed(4))
		r.fixed(1)
		q.dates.floor.Store(new(day.Start()))
		if former != origin && len(q.former) < mostFormer {
			q.former = append(q.former, former)
		}
	}
	return q.merge(Counts{Data: r.data})
}

// fingerprint identifies the file that this node has written. A copy has another one.
func (q *Quotas) fingerprint(path string, origin uint32) string {
	info, err := os.Stat(path)
	if err != nil {
		return "missing"
	}
	return fmt.Sprintln(q.Node, origin, info.Size(), info.ModTime().UnixNano())
}

// Keep saves the counts to a file while they change, and once more when ctx is done. No request may be counted after that.
func (q *Quotas) Keep(ctx context.Context, path string, logger *slog.Logger) {
	q.sharing.Keep(ctx, path, logger)
	if len(q.allPeriods()) > 0 && q.saveFailure.Load() == nil {
		_ = diskwatch.WriteFile(path+completeSuffix, []byte(q.fingerprint(path, q.origin))) // without it, the next start only begins a new count
	}
}

// SaveNow saves the counts to the file that they were loaded from, if there is one. A failure raises an alarm.
func (q *Quotas) SaveNow() {
	if q.file != "" {
		_, _ = q.save(q.file)
	}
}

func (q *Quotas) save(path string) (size int, err error) {
	q.saving.Lock()
	defer q.saving.Unlock()
	data := binary.BigEndian.AppendUint32([]byte(quotasMagic), q.origin)
	today := PeriodAt(q.Date(), false)
	for _, origin := range append([]uint32{q.origin}, q.former...) {
		data = append(appendHead(data, today, origin), 0)
	}
	for shard := range quotaShards {
		data = q.appendShard(data, shard, withUndated)
	}
	if len(data)+4 > maxFile {
		err = fmt.Errorf("they need more than %s", userinput.Size(maxFile))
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

// exists also returns true while the disk hangs.
func exists(path string) bool {
	found, err := dirgate.Do(dirgate.For(path), func() bool {
		_, err := os.Stat(path)
		return err == nil
	})
	return found || err != nil
}
