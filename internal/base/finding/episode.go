package finding

import (
	"sync/atomic"
	"time"
)

// episodeGap is how long an Episode lasts after its last event. docs/reference/alarms.md names it.
const episodeGap = 10 * time.Minute

// Episode turns a series of events, such as refused requests, into the state of an alarm. The zero value is ready for
// concurrent use.
type Episode struct {
	ends atomic.Int64 // in Unix seconds
}

// Extend records an event, and reports whether it begins a new episode.
func (e *Episode) Extend() (began bool) {
	now := time.Now()
	ended := e.ends.Swap(now.Add(episodeGap).Unix())
	return ended <= now.Unix()
}

// Active reports whether there was an event recently.
func (e *Episode) Active() bool { return time.Now().Unix() < e.ends.Load() }
