package queue

import (
	"bufio"
	"encoding/json"
	"io"
	"sync/atomic"
	"time"
)

// A stream has one JSON object on each line: updates to the owner, and replies from it.
// An update has the whole state of a request and replaces the previous one. So a lost grant, or one that crosses an update,
// needs no repair, and a new stream or a new owner only needs the latest update of each request.

const (
	// beat is the time between two signs of life, in both directions, while a stream has requests.
	beat = 500 * time.Millisecond
	// waitTimeout is how long a node waits for its owner before it uses its share, and how long an owner keeps the places of
	// a node that is silent.
	waitTimeout = 3 * time.Second
	// settle is how long a new owner only collects requests. In that time, the other nodes learn of the change.
	settle = 2 * time.Second
	// idleAfter is how long a stream without requests stays open.
	idleAfter = time.Minute

	// maxDestinations limits the destinations of one request, and maxLine a line with that many.
	maxDestinations = 10_000
	maxLine         = 256 << 10
)

// update is a message to the owner. The first one has only Session. One without an ID is a sign of life, and the first
// of these follows the requests that existed when the stream was opened.
type update struct {
	// Session is a random text that identifies a link across its streams.
	Session string `json:"session,omitempty"`
	ID      uint64 `json:"id,omitempty"`
	Version uint64 `json:"version,omitempty"`
	// Queue is empty if the request was closed, or has another owner now.
	Queue string `json:"queue,omitempty"`
	// Region is Settings.OwnerRegion.
	Region string `json:"region,omitempty"`
	state
	// Age is how long the request has been in the queue. It is no time of day, because clocks may differ.
	Age time.Duration `json:"age,omitempty"`
	// Size is the number of waiting requests from which this one is refused. 0: it is never refused.
	Size int `json:"size,omitempty"`
}

// reply is a message from the owner, about a request's queue, and with a Result also about that version of the request.
type reply struct {
	ID      uint64      `json:"id"`
	Version uint64      `json:"version,omitempty"`
	Result  string      `json:"result,omitempty"`
	At      Destination `json:"at,omitempty"`
	// Waiting is the number of requests that wait on all nodes. Paused means that the owner grants nothing at present.
	Waiting int  `json:"waiting,omitempty"`
	Paused  bool `json:"paused,omitempty"`
}

const (
	resultGranted = "granted"
	resultFull    = "full"
)

// readEach passes the messages of a stream to handle, until one is invalid or handle returns false.
func readEach[T any](stream io.Reader, handle func(T) bool) {
	lines := bufio.NewScanner(stream)
	lines.Buffer(nil, maxLine)
	for lines.Scan() {
		var message T
		if json.Unmarshal(lines.Bytes(), &message) != nil || !handle(message) {
			return
		}
	}
	_ = lines.Err() // every end of a stream has the same remedy: the link opens a new one
}

// writeAll writes messages together, and counts them in sent.
func writeAll[T any](stream *bufio.Writer, messages []T, sent *atomic.Uint64) error {
	sent.Add(uint64(len(messages)))
	encoder := json.NewEncoder(stream)
	for i := range messages {
		if err := encoder.Encode(&messages[i]); err != nil {
			return err
		}
	}
	return stream.Flush()
}
