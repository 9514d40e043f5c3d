package http1

import "errors"

// errUnusable means that an idle link has received data or has ended, and that nothing was sent on it.
var errUnusable = errors.New("the idle connection can't be used")

// tryIdle sends a repeatable request on an idle link, and waits for the response's head. The link is checked only when
// the request is sent, so that an event loop can check many links at once. Unusable links are closed and skipped, as in
// linkPool.take. tryIdle returns errUnusable if no link is left.
func (a *attempt) tryIdle() error {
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
