// Package progress provides time limits for transfers between nodes. They limit how long a transfer may stall, not how
// long it may take.
package progress

import (
	"context"
	"io"
	"time"
)

const (
	// Step is the number of bytes that count as progress. It is the size of a TLS record, so dividing a write into steps
	// costs no system calls. A peer that sends single bytes therefore can't keep a transfer open.
	Step = 16 << 10
	// Stall is the time that a transfer has for each step after its first, unless its own limit is longer. It includes
	// the time in which a slow link empties the send buffer.
	Stall = 30 * time.Second
)

// Allowance returns the time that a write of this size may need to reach all nodes on the slowest supported link. That
// link carries eight steps a second, and the write may cross it several times: to the leader, to each other server, and
// back.
func Allowance(bytes int) time.Duration { return time.Duration(bytes/Step) * time.Second }

// Write writes b in steps, and calls onStep after each complete one.
func Write(w io.Writer, b []byte, onStep func()) (written int, err error) {
	for len(b)-written >= Step {
		n, err := w.Write(b[written : written+Step])
		written += n
		if err != nil {
			return written, err
		}
		onStep()
	}
	if written > 0 && written == len(b) {
		return written, nil
	}
	n, err := w.Write(b[written:])
	return written + n, err
}

// Reader returns a reader that calls onStep whenever it has read another step from r.
func Reader(r io.Reader, onStep func()) io.Reader { return &reader{from: r, onStep: onStep} }

type reader struct {
	from   io.Reader
	onStep func()
	bytes  int // since the last step
}

func (r *reader) Read(b []byte) (int, error) {
	n, err := r.from.Read(b)
	r.bytes += n
	if r.bytes >= Step {
		r.bytes = 0
		r.onStep()
	}
	return n, err
}

// WithTimeout returns a context that is canceled after timeout, with the cause context.DeadlineExceeded. Each call of
// onStep postpones that.
func WithTimeout(parent context.Context, timeout time.Duration) (ctx context.Context, onStep func(), cancel context.CancelFunc) {
	ctx, end := context.WithCancelCause(parent)
	timer := time.AfterFunc(timeout, func() { end(context.DeadlineExceeded) })
	onStep = func() {
		if ctx.Err() == nil {
			timer.Reset(max(timeout, Stall))
		}
	}
	return ctx, onStep, func() {
		end(nil)
		timer.Stop()
	}
}
