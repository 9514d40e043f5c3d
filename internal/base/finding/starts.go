package finding

import (
	"cmp"
	"sync"
	"time"
)

// Starts remembers when the current alarms were first seen. The zero value is ready for use.
type Starts struct {
	mu   sync.Mutex // guards seen
	seen map[string]time.Time
}

// Fill sets Since in the alarms that lack it, and forgets those that have ended. Texts may change while an alarm lasts.
func (s *Starts) Fill(all Alarms) {
	s.mu.Lock()
	defer s.mu.Unlock()
	seen := map[string]time.Time{}
	for i, f := range all {
		id := f.Code + " " + f.Subject
		seen[id] = cmp.Or(f.Since, s.seen[id], time.Now())
		all[i].Since = seen[id]
	}
	s.seen = seen
}
