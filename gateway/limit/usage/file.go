package usage

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"log/slog"
	"time"

	"grapevine/internal/base/diskwatch"
	"grapevine/internal/base/sleep"
	"grapevine/internal/base/userinput"
)

// A file has fileMagic, the time of day in Unix milliseconds and Counts.Clock (8 bytes each), Counts.Data, and a CRC-32
// of all that.
const (
	fileMagic = "grapevine usage 1\n"
	maxFile   = 256 << 20
	// The pause after a save is saveEvery, and a second more for each saveRate bytes.
	saveEvery = 5 * time.Second
	saveRate  = 256 << 10
)

// Load merges the counts in a file into the open tables. A missing file has no counts.
func (s *Set) Load(path string) error {
	if len(*s.tables.Load()) == 0 {
		return nil
	}
	data, err := readFile(path, fileMagic)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	r := reader{data: data}
	saved := int64(r.fixed(8))
	clock := int64(r.fixed(8))
	return s.mergeData(Counts{Clock: clock + max(time.Now().UnixMilli()-saved, 0), Data: r.data})
}

// readFile returns what is between the magic and the checksum of a file.
func readFile(path, magic string) ([]byte, error) {
	data, err := userinput.ReadFile(path, maxFile)
	if err != nil {
		return nil, err
	}
	rest, known := bytes.CutPrefix(data, []byte(magic))
	if !known || len(rest) < 4 || crc32.ChecksumIEEE(data[:len(data)-4]) != binary.BigEndian.Uint32(data[len(data)-4:]) {
		return nil, fmt.Errorf("%s is damaged, or from a later version", path)
	}
	return rest[:len(rest)-4], nil
}

func writeFile(path string, data []byte) error {
	return diskwatch.WriteFile(path, binary.BigEndian.AppendUint32(data, crc32.ChecksumIEEE(data)))
}

// Keep saves the counts to a file while they change, and once more when ctx is done.
func (s *sharing) Keep(ctx context.Context, path string, logger *slog.Logger) {
	pause := saveEvery
	failed := false
	for ctx.Err() == nil {
		changed := s.changed.Next()
		if len(s.counts.tableIDs()) > 0 {
			sleep.For(ctx, pause)
		} else {
			sleep.On(ctx, changed)
		}
		if !s.unsaved.Swap(false) {
			continue
		}
		size, err := s.counts.save(path)
		if err != nil {
			s.unsaved.Store(true)
			if !failed {
				logger.Warn("can't save the counts of "+s.what+"; trying again later", "err", err)
			}
		}
		pause = saveEvery + time.Duration(size/saveRate)*time.Second
		failed = err != nil
	}
	if s.unsaved.Load() { // counts that changed during the last save
		if _, err := s.counts.save(path); err != nil {
			logger.Warn("can't save the counts of "+s.what, "err", err)
		}
	}
}

func (s *Set) save(path string) (size int, err error) {
	data := binary.BigEndian.AppendUint64([]byte(fileMagic), uint64(time.Now().UnixMilli()))
	data = binary.BigEndian.AppendUint64(data, uint64(s.now()))
	for _, t := range *s.tables.Load() {
		for shard := range shards {
			data = t.appendShard(data, shard, false)
			if len(data)+4 > maxFile {
				return len(data), fmt.Errorf("they need more than %s", userinput.Size(maxFile))
			}
		}
	}
	return len(data), writeFile(path, data)
}
