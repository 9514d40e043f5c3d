package http2

import (
	"io"
	"slices"
	"sync"

	"grapevine/gateway/exchange"
	"grapevine/gateway/overload/inflight"
)

// sendHead appends the request's head, and begins to send its body. c.mu is held.
func (k *call) sendHead(r *outgoing) {
	c := k.c
	at := c.beginBlock()
	c.out = append(c.out, r.head...)
	c.endBlock(at, k.id, !r.hasBody)
	switch {
	case !r.hasBody:
		k.sentAll = true
	case r.whole && len(r.first) <= c.room(k.sendWindow):
		k.sendData(r.first, true)
	case !r.asks:
		k.startUpload(r)
	}
}

// sendData appends as much of p as there is room for. If last is set and all of p fits, the request ends. c.mu is held.
func (k *call) sendData(p []byte, last bool) (n int) {
	c := k.c
	trailers := last && hasTrailers(k.x.Request.Trailers)
	n = c.appendDataFrames(k.id, &k.sendWindow, p, last && !trailers)
	if k.sentAll = last && n == len(p); k.sentAll && trailers {
		c.appendTrailerBlock(k.id, k.x.Request.Trailers)
	}
	c.flush()
	return n
}

// startUpload starts the goroutine that sends the body. c.mu is held.
func (k *call) startUpload(r *outgoing) {
	if !k.closed {
		k.uploading, k.progress = true, k.c.u.now()
		go k.upload(r.replay(), r.x.Request.ContentLength)
	}
}

// stop gives up the rest of the request's body. It reports whether upload may be waiting for the client. c.mu is held.
func (k *call) stop() (waits bool) {
	waits = k.uploading && !k.drained && !k.stopped
	k.stopped = true
	k.canSend.Signal()
	return waits
}

// upload sends the request's body. It ends with the body, or after its current read if the call has been stopped. It may
// use the exchange only until then.
func (k *call) upload(body *replay, length int64) {
	c, buffer := k.c, pieces.Get().(*piece)
	defer buffer.release()
	c.mu.Lock()
	defer c.mu.Unlock()
	for read := int64(0); !k.sentAll && !k.stopped && !k.closed; {
		keep := !k.accepted && !k.consumed
		k.reading = true
		c.mu.Unlock()
		n, err := body.read(buffer.b[:], keep)
		read += int64(n)
		err = checkLength(read, length, err)
		c.mu.Lock()
		k.reading, k.drained, k.progress = false, err != nil || read == length, c.u.now()
		if err == nil || err == io.EOF {
			k.sendPart(buffer.b[:n], err == io.EOF)
		} else if !k.stopped && !k.closed {
			k.bodyFailed = true
			c.abort(k, codeCancel, err)
		}
	}
	if k.sentAll && k.ended && !k.closed {
		c.remove(k, nil)
	}
	k.uploading = false
	k.changed.Signal() // the time limit for the head begins
	k.recycle()
}

// sendPart sends p, and waits until there is room for all of it. c.mu is held.
func (k *call) sendPart(p []byte, last bool) {
	c := k.c
	for !k.stopped && !k.closed {
		n := k.sendData(p, last)
		if p = p[n:]; len(p) == 0 {
			return
		}
		k.blocked = true
		c.blocked++
		k.canSend.Wait()
		c.blocked--
		if k.blocked = false; c.room(k.sendWindow) > 0 {
			k.progress = c.u.now()
		}
	}
}

// maxKept is how much of a body is kept until the destination shows that it has accepted the request. It covers the
// initial window of Go's server, which is the largest among common servers.
const maxKept = 1<<20 + 2*maxFrame

// recording is a request's body whose beginning is kept, so that the request can be sent again.
type recording struct {
	from  io.Reader
	claim *inflight.Claim // counts kept

	// mu guards the fields below, and replay.at.
	mu      sync.Mutex
	idle    sync.Cond // signals the end of a read of from
	reading bool
	kept    []byte
	lost    bool  // kept does not contain all bytes that were read
	err     error // of from
	current *replay
}

// replay reads a recording from its beginning. If an earlier replay still waits for the client, this one gets the result.
type replay struct {
	*recording
	at int // position in kept
}

// newReplay returns a body that consists of first and, unless whole is set, the rest of from.
func newReplay(from io.Reader, first []byte, whole bool) *replay {
	r := &recording{from: from, kept: slices.Clone(first)}
	if r.idle.L = &r.mu; whole {
		r.err = io.EOF
	}
	r.current = &replay{recording: r}
	return r.current
}

func (r *replay) Read(p []byte) (int, error) { return r.read(p, false) }

// read is like Read. If keep is false, restart may fail afterwards.
func (r *replay) read(p []byte, keep bool) (n int, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for r.current == r && r.at == len(r.kept) && r.reading {
		r.idle.Wait()
	}
	if r.current != r {
		return 0, errCanceled
	}
	if r.at < len(r.kept) || r.err != nil {
		n = copy(p, r.kept[r.at:])
		if r.at += n; r.at < len(r.kept) {
			return n, nil
		}
		return n, r.err
	}
	r.reading = true
	r.mu.Unlock()
	n, err = r.from.Read(p)
	r.mu.Lock()
	r.reading, r.err = false, err
	r.idle.Broadcast()
	if r.current == r && n > 0 && (r.lost || !keep || len(r.kept)+n > maxKept || !r.claim.Try(len(r.kept)+n)) {
		r.kept, r.lost = nil, true
		r.claim.End()
	} else {
		r.kept = append(r.kept, p[:n]...)
	}
	r.at = len(r.kept)
	return n, err
}

// restart returns a replay that replaces r, or nil if the beginning of the body is lost.
func (r *replay) restart() *replay {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.lost {
		return nil
	}
	r.current = &replay{recording: r.recording}
	r.idle.Broadcast()
	return r.current
}

// awaitRead waits until no earlier replay reads from the client.
func (r *replay) awaitRead() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for r.reading {
		r.idle.Wait()
	}
}

// Buffered implements http1.Buffered.
func (r *replay) Buffered() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.kept) - r.at
}

var _ exchange.Rewinder = (*replay)(nil)

// Rewind implements exchange.Rewinder.
func (r *replay) Rewind() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.lost || r.err != io.EOF {
		return false
	}
	r.at = 0
	return true
}
