// Package sse reads server-sent events (HTML Living Standard §9.2).
package sse

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"iter"
)

// MaxEvent is the maximum size of an event, in bytes. The longest events contain a value of 256 KiB that an
// operator has set, each byte of which may take six bytes in JSON.
const MaxEvent = 2 << 20

var errLong = fmt.Errorf("an event is larger than %d KiB", MaxEvent>>10)

// Event is one event of a stream. A comment is returned as an event without name and data.
type Event struct {
	ID   string // empty if this event has none
	Name string
	Data []byte
}

// Events reads a stream until it ends. If reading fails, the last pair contains the error. Unknown fields and an
// incomplete last event are skipped.
func Events(r io.Reader) iter.Seq2[Event, error] {
	return func(yield func(Event, error) bool) {
		lines := bufio.NewScanner(r)
		lines.Buffer(nil, MaxEvent)
		var e Event
		for lines.Scan() {
			if len(lines.Bytes()) == 0 {
				if !yield(e, nil) {
					return
				}
				e = Event{}
				continue
			}
			e.add(lines.Bytes())
			if len(e.Data) > MaxEvent {
				yield(Event{}, errLong)
				return
			}
		}
		switch err := lines.Err(); {
		case errors.Is(err, bufio.ErrTooLong):
			yield(Event{}, errLong)
		case err != nil:
			yield(Event{}, fmt.Errorf("reading events: %w", err))
		}
	}
}

// add adds a line to the event.
func (e *Event) add(line []byte) {
	field, value, _ := bytes.Cut(line, []byte(":"))
	value = bytes.TrimPrefix(value, []byte(" "))
	switch string(field) {
	case "event":
		e.Name = string(value)
	case "id":
		e.ID = string(value)
	case "data":
		if e.Data != nil {
			e.Data = append(e.Data, '\n')
		}
		e.Data = append(e.Data, value...)
	}
}
