package http1

import (
	"errors"
	"io"

	"grapevine/gateway/protocol/batch"
	"grapevine/internal/base/socket"
)

// errUnusable means that an idle link has received data or has ended, and that nothing was sent on it.
var errUnusable = errors.New("the idle connection can't be used")

// tryIdle sends a repeatable request on an idle link, and waits for the response's head. The link is checked only when
// the request is sent, so that a batch can check many links at once. Unusable links are closed and skipped, as in
// linkPool.take. tryIdle returns errUnusable if no link is left.
func (a *upstreamAttempt) tryIdle() error {
	in := a.task.Loop()
	for l := a.u.pool.pop(in, false); l != nil; l = a.u.pool.pop(in, false) {
		if l.raw == nil && !l.isQuiet() {
			a.u.pool.drop(l)
			continue
		}
		a.reused, l.rawIO.unchecked = true, true
		a.useLink(l)
		err := a.try(true)
		if err != errUnusable {
			a.x.Reached = a.x.Reached || a.wrote
			return err
		}
		if l.due.Load() < 0 {
			return errLinkEnded
		}
		a.release()
		a.dropPage()
		a.reused, a.connected = false, false
		if err := a.writeHead(); err != nil {
			return err
		}
	}
	return errUnusable
}

// sendUnchecked is like sendReady, for a link that may have received data while it was idle.
func (t *rawIO) sendUnchecked(fd uintptr) (done bool) {
	t.unchecked = false
	t.batched = t.batch.Submit(fd, t.out)
	if t.batched {
		t.out = nil
		t.a.dropPage()
		return false
	}
	t.unusable = !socket.IsQuiet(fd)
	return t.unusable || t.sendReady(fd)
}

// batchError returns the results of sendAndRead for a request that its batch has not sent completely. waitErr is the
// error of the wait for the response.
func batchError(result batch.Result, length int, waitErr error) (sent, n int, err error) {
	switch {
	case result == batch.Partial:
		return length, 0, io.ErrShortWrite // counts as sent, so that the request is repeated at most once
	case result == batch.Withdrawn && waitErr != nil:
		return 0, 0, waitErr
	}
	return 0, 0, errUnusable
}
