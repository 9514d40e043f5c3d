package http2

import "grapevine/gateway/overload/inflight"

const (
	// firstWindow is the initial size of the flow-control windows for received data. If the round-trip time is
	// short, most clients send less than this during one round trip.
	firstWindow = 256 << 10
	// narrowWindow replaces firstWindow for request bodies while the process is short of memory.
	narrowWindow = 32 << 10
	// largestWindow is the maximum size of each window. It allows about 670 Mbit/s with a round-trip time of 100
	// ms.
	largestWindow = 8 << 20
	// maxGrown limits Server.grown, in bytes. At this limit, the windows of connections don't grow any more.
	maxGrown = 256 << 20
	// maxLent limits Server.lent, and maxLentEach the part of one connection. See conn.lend.
	maxLent     = 256 << 20
	maxLentEach = DefaultMaxStreams * firstWindow
)

// window is a flow-control window for received data. It grows while the reader is faster than the client, because a
// small window would slow the client down. A large window costs memory only if the reader is slower than the client.
type window struct {
	size int // maximum number of bytes that the client may send ahead of the reader
	open int // bytes that the client may send now
	owed int // bytes that were read, but not yet announced to the client in a window update
	// withheld is the part of size and open that a setting has taken back. Such bytes are still accepted, because they may have
	// been sent before the setting arrived.
	withheld int
}

func (w *window) init() { *w = window{size: firstWindow, open: firstWindow} }

// credit records that n bytes were read. When half of the window was read, credit appends a window update to
// c.out, and returns true. id is the stream's id, or 0 for the connection. c.mu is held.
func (w *window) credit(c *session, id uint32, n int) (write bool) {
	due := w.isDue(n)
	if w.owed += n; !due || c.dead || c.hungUp {
		return false
	}
	c.output()
	c.out = appendNumber(c.out, frameWindowUpdate, id, uint32(w.owed))
	w.open, w.owed = w.open+w.owed, 0
	return true
}

// isDue reports whether a window update is due after n more bytes were read.
func (w *window) isDue(n int) bool { return w.owed+n >= (w.size-w.withheld)/2 }

// mayGrow reports whether there is memory for twice the window, if all windows of its kind have grown by so many bytes.
func (w *window) mayGrow(grown, maxGrowth int64, budget *inflight.Budget) bool {
	return grown < min(maxGrown, maxGrowth) && budget.HasRoomFor(w.size)
}

// shrink undoes the window's growth by up to n bytes that are about to be credited, and returns by how many.
func (w *window) shrink(n int) (by int) {
	by = min(n, w.size-firstWindow)
	w.size -= by
	w.owed -= by
	return by
}

// followPressure narrows the windows of all request bodies while the process is short of memory, and restores them
// afterwards. c.mu is held. The caller must make sure that c.out is written.
func (c *conn) followPressure() {
	withheld := c.toWithhold()
	if withheld == c.withheld || c.dead || c.hungUp {
		return
	}
	c.withheld = withheld
	c.output()
	if withheld > 0 {
		for _, l := range c.lingering { // their bodies take no memory, and get no further updates
			c.out = appendNumber(c.out, frameWindowUpdate, l.id, uint32(withheld))
		}
	}
	c.out = appendSettings(c.out, setting{settingWindow, uint32(firstWindow - withheld)})
	c.streams.each(func(s *stream) {
		if !s.ended && !s.gone {
			s.body.recv.withheld = withheld
			s.body.recv.credit(&c.session, s.id, 0) // an update may be due now
		}
	})
}

func (c *conn) toWithhold() int {
	if c.bytes.Budget.Guard().NarrowsWindows() {
		return firstWindow - narrowWindow
	}
	return 0
}

// grow doubles the size of the window, up to most bytes, and returns the number of additional bytes. The next window
// update tells the client about the additional bytes.
func (w *window) grow(most int) (by int) {
	by = min(w.size, most-w.size)
	w.size += by
	w.owed += by
	return by
}

// credit records that n bytes of the body were read. It returns true if there are frames to write. c.mu is held.
func (b *requestBody) credit(c *conn, n int) (write bool) {
	if b.repeated {
		return false
	}
	waits, open := b.length == 0, !b.s.ended && !b.s.gone
	isTooSmall := c.recv.isDue(n) || (b.recv.isDue(n) && b.recv.size == c.recv.size)
	if waits && isTooSmall && c.recv.mayGrow(c.s.grown.Load(), c.bytes.Budget.Guard().MaxGrowth(), c.bytes.Budget) {
		c.s.grown.Add(int64(c.recv.grow(largestWindow)))
		if c.maxReceived < largeFrame && !c.dead && !c.hungUp { // only now, because such frames need a larger buffer
			c.output()
			c.out = appendSettings(c.out, c.allowLargeFrames())
		}
	}
	if c.withheld > 0 {
		b.recv.shrink(n)
	} else if waits && open && b.recv.isDue(n) {
		b.recv.grow(c.recv.size)
	}
	write = open && b.recv.credit(&c.session, b.s.id, n)
	return c.consume(n) || write
}

// noteBuffered records that n more bytes of a body are in memory. c.mu is held.
func (c *conn) noteBuffered(n int) {
	c.unread += n
	c.bytes.Set(c.unread)
	c.lend()
}

// lend lets unread bytes take up a quarter of the connection's window. The rest is credited at once, so that a body that
// nobody reads doesn't stop the other streams. The window of its own stream still limits it. c.mu is held.
func (c *conn) lend() {
	excess := min(c.unread-c.lent-c.recv.size/4, maxLentEach-c.lent)
	if excess > 0 && c.mayLend() {
		c.lent += excess
		c.s.lent.Add(int64(excess))
		c.recv.credit(&c.session, 0, excess)
	}
}

func (c *conn) mayLend() bool {
	return c.s.lent.Load() < maxLent && !c.bytes.Budget.Full() && c.bytes.Budget.Guard().LendsWindows()
}

// consume records that n bytes of a body have left the memory. It returns true if there are frames to write. c.mu is held.
func (c *conn) consume(n int) (write bool) {
	c.unread -= n
	c.bytes.Set(c.unread)
	if repaid := min(n, c.lent); repaid > 0 {
		c.lent -= repaid
		c.s.lent.Add(-int64(repaid))
		n -= repaid
	}
	return c.recv.credit(&c.session, 0, n)
}
