package memnet

import (
	"slices"
	"time"

	"grapevine/internal/base/notify"
)

// window is the maximum number of unread bytes in one direction, including the bytes in transit and in the send
// buffer.
const window = 256 << 10

// pipe is one direction of a connection. It holds the sent data that has not been read, in order.
type pipe struct {
	net   *Network
	way   way
	dial  way   // the direction in which the connection was opened
	to    *conn // the end that reads
	items []item
	bytes int
	last  time.Time // when the last item arrives
	// broken is a reset for the reading end; its arrival is zero if there is none.
	broken  item
	changed notify.Signal

	unsent  []byte // the send buffer: data that waits for bandwidth or a larger MTU
	ending  bool   // the end of the stream follows unsent
	waiting bool   // the last burst is still in a bottleneck
}

// item is data or the end of a stream, in transit or unread. A reset is an item too.
type item struct {
	arrival time.Time
	landed  bool // arrived before a link was blocked
	bytes   []byte
	end     bool
}

// write sends data, or keeps it in the send buffer.
func (p *pipe) write(b []byte) {
	p.bytes += len(b)
	p.unsent = append(p.unsent, b...)
	p.transmit()
}

// end sends the end of the stream after all data.
func (p *pipe) end() {
	p.ending = true
	p.transmit()
}

// transmit sends as much of the send buffer as the link allows now.
func (p *pipe) transmit() {
	if len(p.unsent) > 0 && !p.waiting && p.net.fits(p.way, min(len(p.unsent), segmentBytes)) {
		p.sendBurst()
	}
	if len(p.unsent) == 0 && p.ending {
		p.ending = false
		p.send(item{end: true}, time.Now())
	}
}

// sendBurst sends the next part of the send buffer. A stream has only one burst in a bottleneck, so that streams
// take turns.
func (p *pipe) sendBurst() {
	path := p.net.path(p.way)
	if len(path) > 0 && !p.open() {
		return // it would use no bandwidth now, and arrive all at once later
	}
	size := min(len(p.unsent), path.burstBytes())
	sent, next := path.enqueue(size)
	p.send(item{bytes: p.unsent[:size]}, sent)
	p.unsent = p.unsent[size:]
	if len(p.unsent) == 0 {
		p.unsent = nil
	}
	if len(path) > 0 {
		p.waiting = true
		time.AfterFunc(time.Until(next), p.resume)
	}
}

func (p *pipe) resume() {
	p.net.mu.Lock()
	defer p.net.mu.Unlock()
	p.waiting = false
	p.transmit()
}

// dropUnsent empties the send buffer.
func (p *pipe) dropUnsent() {
	p.bytes -= len(p.unsent)
	p.unsent, p.ending = nil, false
}

// open reports whether data can arrive.
func (p *pipe) open() bool { return p.net.open(p.way) && p.net.accepts(p.dial) }

// send sends an item that has passed all bottlenecks at the time sent. It never arrives before earlier ones.
func (p *pipe) send(i item, sent time.Time) {
	i.arrival = sent.Add(p.net.delay(p.way) + p.net.retransmission(p.way))
	if i.arrival.Before(p.last) {
		i.arrival = p.last
	}
	p.last = i.arrival
	p.items = append(p.items, i)
	p.changed.Notify()
}

// arrived reports whether the reading end can see an item.
func (p *pipe) arrived(i item) bool {
	return i.landed || !i.arrival.IsZero() && passed(i.arrival) && p.open()
}

// due returns when the reading end has to check again.
func (p *pipe) due() time.Time {
	var due time.Time
	if len(p.items) > 0 && p.open() {
		due = p.items[0].arrival
	}
	return earliest(due, p.brokenDue())
}

func (p *pipe) brokenDue() time.Time {
	if !p.open() {
		return time.Time{}
	}
	return p.broken.arrival
}

// take reads arrived bytes; n is 0 if there are none. end reports the end of the stream.
func (p *pipe) take(b []byte) (n int, end bool) {
	for len(p.items) > 0 && p.arrived(p.items[0]) {
		first := &p.items[0]
		if first.end {
			return n, n == 0
		}
		taken := copy(b[n:], first.bytes)
		n += taken
		p.bytes -= taken
		first.bytes = first.bytes[taken:]
		if len(first.bytes) > 0 {
			break
		}
		p.items = slices.Delete(p.items, 0, 1)
	}
	if n > 0 {
		p.changed.Notify()
	}
	return n, false
}

// unread reports whether there are unread bytes, including the bytes in transit.
func (p *pipe) unread() bool { return p.bytes > 0 }

// drop discards everything, because the reading end is gone.
func (p *pipe) drop() {
	p.dropUnsent()
	p.items, p.bytes = nil, 0
	p.changed.Notify()
}

// dropInTransit discards data that has not arrived, because its sender is down and can't send it again.
func (p *pipe) dropInTransit() {
	p.dropUnsent()
	p.items = slices.DeleteFunc(p.items, func(i item) bool { return !i.landed })
	p.bytes = 0
	for _, i := range p.items {
		p.bytes += len(i.bytes)
	}
	if !p.broken.landed {
		p.broken = item{}
	}
}

// land marks what has arrived before links change.
func (p *pipe) land(now time.Time) {
	for i := range p.items {
		if !p.arrived(p.items[i]) {
			break
		}
		p.items[i].landed = true
	}
	p.broken.landed = p.arrived(p.broken)
}

// resend sets a new arrival time for delayed items, if the link is open.
func (p *pipe) resend(now time.Time) {
	defer p.changed.Notify()
	if !p.open() {
		return
	}
	again := func(i *item) {
		if !i.landed && !i.arrival.IsZero() && i.arrival.Before(now) {
			i.arrival = now.Add(p.net.delay(p.way))
		}
	}
	again(&p.broken)
	for i := range p.items {
		again(&p.items[i])
		if i > 0 && p.items[i].arrival.Before(p.items[i-1].arrival) {
			p.items[i].arrival = p.items[i-1].arrival
		}
		p.last = p.items[i].arrival
	}
}
