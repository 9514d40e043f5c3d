//go:build linux

package wire

import (
	"fmt"
	"time"
)

// EventsPath is the last segment of the paths for which the backend sends an event stream.
const EventsPath = "events"

// A stream lasts for a second, and has an event of a language model for each token.
const (
	eventsPerStream = 30
	eventPeriod     = time.Second / eventsPerStream
	event           = `data: {"id":"answer-7","object":"chat.completion.chunk","choices":[{"index":0,"delta":{"content":" word"}}]}` + "\n\n"
)

var (
	eventsHead = []byte("HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\nCache-Control: no-store\r\nTransfer-Encoding: chunked\r\n\r\n")
	eventChunk = fmt.Appendf(nil, "%x\r\n%s\r\n", len(event), event)
	lastEvent  = fmt.Appendf(nil, "%s0\r\n\r\n", eventChunk)
)

// eventSlots divides eventPeriod. Each stream gets a slot, so that events arrive evenly and not in bursts.
const eventSlots = 1000

// eventSchedule has the streams that the backend is sending.
type eventSchedule struct {
	slots   [eventSlots][]*backendConn
	streams int
	added   int       // number of streams so far
	next    int       // the slot that is due next
	due     time.Time // when it is due
}

func (s *eventSchedule) add(c *backendConn) {
	if s.streams == 0 {
		s.due = time.Now()
	}
	const stride = 389 // streams of one connection begin together, and must not share a write
	slot := s.added * stride % eventSlots
	s.slots[slot] = append(s.slots[slot], c)
	s.streams++
	s.added++
	c.events = eventsPerStream
}

// sendDue sends the events that are due. It returns the time until the next ones, or -1 if there are no streams.
func (s *eventSchedule) sendDue() time.Duration {
	for now := time.Now(); s.streams > 0 && !s.due.After(now); s.due = s.due.Add(eventPeriod / eventSlots) {
		open := s.slots[s.next][:0]
		for _, c := range s.slots[s.next] {
			if c.sendEvent() {
				open = append(open, c)
			} else {
				s.streams--
			}
		}
		s.slots[s.next], s.next = open, (s.next+1)%eventSlots
	}
	if s.streams == 0 {
		return -1
	}
	return max(time.Until(s.due), 0)
}

// sendEvent reports whether more events follow. A whole stream fits into the socket's buffer.
func (c *backendConn) sendEvent() (more bool) {
	if c.events == 0 { // the connection was closed
		return false
	}
	c.events--
	chunk := eventChunk
	if c.events == 0 {
		chunk = lastEvent
	}
	_, err := send(c.fd, chunk)
	return err == nil && c.events > 0
}
