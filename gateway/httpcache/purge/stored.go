package purge

import (
	"encoding/json"
	"iter"
	"log/slog"
	"maps"
	"strings"
	"sync"
)

// headPrefix, followed by an origin, is the name of a local value with its Head as JSON.
const headPrefix = "purges/"

// Disk stores a node's local values. *kv.Store implements it.
type Disk interface {
	LocalUnder(prefix string) iter.Seq2[string, []byte]
	SetLocals(values map[string][]byte) error
}

// storedHeads are the heads of a Log on disk.
type storedHeads struct {
	disk Disk
	log  *slog.Logger

	mu      sync.Mutex // held during a write, and guards the fields below
	heads   map[string]Head
	failing bool
}

// Keep reads the heads of earlier runs, and stores them from now on before a purge is confirmed. So a node that has
// missed a purge learns of it although all others have restarted. Call it before the log is used. It reports whether
// there were any heads.
func (l *Log) Keep(disk Disk, log *slog.Logger) (found bool) {
	l.stored = &storedHeads{disk: disk, log: log, heads: map[string]Head{}}
	for name, value := range disk.LocalUnder(headPrefix) {
		var head Head
		if err := json.Unmarshal(value, &head); err != nil {
			log.Warn("a stored head of the purge log is unreadable and is dropped", "name", name, "err", err)
			head = Head{}
		}
		l.stored.heads[strings.TrimPrefix(name, headPrefix)] = head
	}
	maps.Copy(l.heads, l.stored.heads)
	l.forget()
	return len(l.heads) > 0
}

// save returns when the present heads are on disk. Concurrent calls share a write. A failure is logged, because the
// purges are in effect anyway, and the next call tries again.
func (l *Log) save() {
	s := l.stored
	if s == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	heads := l.cloneHeads()
	err := s.write(heads)
	if err == nil {
		s.heads = heads
	} else if !s.failing {
		s.log.Warn("can't save the heads of the purge log: after a restart, this node can't tell others that they have missed purges", "err", err)
	}
	s.failing = err != nil
}

// write stores the differences between heads and the heads on disk.
func (s *storedHeads) write(heads map[string]Head) error {
	changes := map[string][]byte{}
	for origin := range s.heads {
		if _, stays := heads[origin]; !stays {
			changes[headPrefix+origin] = nil
		}
	}
	for origin, head := range heads {
		if head.Seq == s.heads[origin].Seq {
			continue
		}
		value, err := json.Marshal(head)
		if err != nil {
			return err
		}
		changes[headPrefix+origin] = value
	}
	if len(changes) == 0 {
		return nil
	}
	return s.disk.SetLocals(changes)
}
