package limit

import (
	"fmt"
	"io"

	"grapevine/gateway/exchange"
)

// BodyError is the error for a body that is too large.
type BodyError struct{ Most int64 }

func (e *BodyError) Error() string { return fmt.Sprintf("the body is larger than %d bytes", e.Most) }

// Is makes the error match exchange.ErrBodyTooLarge.
func (e *BodyError) Is(target error) bool { return target == exchange.ErrBodyTooLarge }

// AdmitBody responds with 413 and returns false if the request's body is larger than most bytes. A body of unknown
// length is checked while it is read. setting names the limit for a dry run.
func AdmitBody(x *exchange.Exchange, most int64, setting string) bool {
	if x.Request.ContentLength > most {
		x.DryRun.GovernedBy(setting)
		FailBody(x, most)
		return false
	}
	if x.Request.Body != nil && x.Request.ContentLength < 0 {
		x.Request.Body = Body(x.Request.Body, most)
	}
	return true
}

// body is a request body of unknown length. Read returns a *BodyError once it is too large.
type body struct {
	from  io.Reader
	limit int64
	left  int64
	err   error // returned by all further reads
}

// Body returns a reader that limits a body to limit bytes. If the body is longer, the reader then returns a
// *BodyError, so that the forwarded body does not appear complete. The reader has the optional methods of
// request bodies: Buffered and Rewind.
func Body(from io.Reader, limit int64) io.Reader {
	return &body{from: from, limit: limit, left: limit}
}

// Read reads one byte more than allowed, to detect a body that is too large.
func (b *body) Read(p []byte) (int, error) {
	if b.err != nil || len(p) == 0 {
		return 0, b.err
	}
	if int64(len(p)) > b.left+1 {
		p = p[:b.left+1]
	}
	n, err := b.from.Read(p)
	if int64(n) > b.left {
		n, err = int(b.left), &BodyError{b.limit}
	}
	b.left -= int64(n)
	b.err = err
	return n, err
}

// Buffered returns the number of bytes in memory. If the body is one byte too large, that
// byte may be in memory but is not counted.
func (b *body) Buffered() int {
	if from, ok := b.from.(interface{ Buffered() int }); ok && b.err == nil {
		return int(min(int64(from.Buffered()), b.left))
	}
	return 0
}

// Rewind restarts the body, see exchange.Rewinder.
func (b *body) Rewind() bool {
	from, ok := b.from.(exchange.Rewinder)
	if !ok || b.err != io.EOF || !from.Rewind() {
		return false
	}
	b.left, b.err = b.limit, nil
	return true
}
