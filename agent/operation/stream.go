package operation

import (
	"bytes"
	"fmt"
	"net/http"
)

// EventStream writes server-sent events.
type EventStream struct {
	W      *Recorder
	Buffer bytes.Buffer
}

// Connect starts the response, so that the client knows immediately that it is connected.
func (s *EventStream) Connect() {
	h := s.W.Header()
	h.Set("Content-Type", "text/event-stream")
	h.Set("Cache-Control", "no-store")
	s.Comment("connected")
}

func (s *EventStream) Comment(text string) { fmt.Fprintf(&s.Buffer, ": %s\n\n", text) }

// Event adds an event to the buffer. The encoder ends a document with a newline and writes none inside it, as
// the format requires.
func (s *EventStream) Event(name, id string, data any) {
	if id != "" {
		fmt.Fprintf(&s.Buffer, "id: %s\n", id)
	}
	fmt.Fprintf(&s.Buffer, "event: %s\ndata: ", name)
	if err := Encode(&s.Buffer, data); err != nil { // writes to a buffer don't fail, and these documents can always be encoded
		panic(err)
	}
	s.Buffer.WriteByte('\n')
}

func (s *EventStream) Flush() error {
	if _, err := s.Buffer.WriteTo(s.W); err != nil {
		return err
	}
	return http.NewResponseController(s.W).Flush()
}
