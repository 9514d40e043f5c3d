package http2

const (
	// firstWindow is the initial size of the flow-control windows for received data. If the round-trip time is
	// short, most clients send less than this during one round trip.
	firstWindow = 256 << 10
	// largestWindow is the maximum size of each window. It allows about 670 Mbit/s with a round-trip time of 100
	// ms.
	largestWindow = 8 << 20
	// maxGrown limits Server.grown, in bytes. At this limit, the windows of connections don't grow any more.
	maxGrown = 256 << 20
	// maxLent limits Server.lent, and maxLentEach the part of one connection. See conn.hold.
	maxLent     = 256 << 20
	maxLentEach = DefaultMaxStreams * firstWindow
)

// window is a flow-control window for received data. It grows while the reader is faster than the client, because a
// small window would slow the client down. A large window costs memory only if the reader is slower than the client.
type window struct {
	size int // maximum number of bytes that the client may send ahead of the reader
	open int // bytes that the client may send now
	owed int // bytes that were read, but not yet announced to the client in a window update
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
func (w *window) isDue(n int) bool { return w.owed+n >= w.size/2 }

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
	if waits && (c.recv.isDue(n) || b.recv.isDue(n) && b.recv.size == c.recv.size) && c.s.grown.Load() < maxGrown && c.bytes.Budget.Spares(c.recv.size) {
		c.s.grown.Add(int64(c.recv.grow(largestWindow)))
		if c.maxReceived < largeFrame && !c.dead && !c.hungUp { // only now, because such frames need a larger buffer
			c.output()
			c.out = appendSettings(c.out, c.allowLargeFrames())
		}
	}
	if waits && open && b.recv.isDue(n) {
		b.recv.grow(c.recv.size)
	}
	write = open && b.recv.credit(&c.session, b.s.id, n)
	return c.consume(n) || write
}

// hold records that n more bytes of a body are in memory. Unread bytes may take up a quarter of the connection's
// window. The rest is credited at once, so that a body that nobody reads doesn't stop the other streams. The window of
// its own stream still limits it. c.mu is held.
func (c *conn) hold(n int) {
	c.unread += n
	c.bytes.Set(c.unread)
	excess := min(c.unread-c.lent-c.recv.size/4, maxLentEach-c.lent)
	if excess > 0 && c.s.lent.Load() < maxLent && !c.bytes.Budget.Full() {
		c.lent += excess
		c.s.lent.Add(int64(excess))
		c.recv.credit(&c.session, 0, excess)
	}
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
