package http1

import (
	"io"
	"syscall"

	"grapevine/gateway/overload/pressure"
	"grapevine/gateway/protocol/batch"
	"grapevine/gateway/protocol/tlsconn"
	"grapevine/internal/base/socket"
)

// rawIO is the state of sendAndRead and read while they use the link's descriptor.
type rawIO struct {
	// Method values, created once.
	sendAndReceive, receiveOnly func(fd uintptr) (done bool)
	dropPage                    func()

	tls *tlsconn.Conn // nil without TLS

	a   *upstreamAttempt // set by sendAndRead
	out []byte           // remaining bytes to send
	in  []byte
	n   int
	err error

	unchecked bool // data may have arrived while the link was idle
	unusable  bool // data did arrive
	batched   bool // the request is in a batch, and is not known to be sent
	batch     batch.Conn
}

func (t *rawIO) bind() {
	t.sendAndReceive, t.receiveOnly = t.sendReady, t.readReady
	t.dropPage = func() { t.a.dropPage() }
}

// sendAndRead sends a's request, which must be completely in memory, and reads the first bytes of the response into
// its place. sent is 0 if nothing was sent. If it is less than the request's length, err is the error of sending. While
// it waits, a has no page.
func (l *link) sendAndRead(a *upstreamAttempt) (sent, n int, err error) {
	request := a.buf[:a.out]
	if l.raw == nil {
		return l.sendThenRead(a, request, 0)
	}
	if l.rawIO.tls != nil { // the plain request stays in the page, so that another link can send it
		a.dropSealed()
		a.sealed = pages.Get().(*page)
		if request, err = l.rawIO.tls.Seal(a.sealed.b[:0], request); err != nil {
			return 0, 0, err
		}
	}
	if a.task != nil {
		sent, n, err = l.sendAndReadInLoop(a, request)
	} else {
		l.socket.Leave()
		sent, n, err = l.sendAndWait(a, request)
	}
	if sent == len(request) {
		return a.out, n, err
	}
	return min(sent, a.out-1), n, err
}

// sendAndWait sends within the read's wait for the descriptor. So it can't miss a response, and needs no read attempt
// right after sending, when the response is not there yet.
func (l *link) sendAndWait(a *upstreamAttempt, request []byte) (sent, n int, err error) {
	if l.tcp != nil {
		l.tcp.Register() // a second call of sendReady would withdraw the request from its batch, or take a page for the wait
	}
	t := &l.rawIO
	t.a, t.out, t.in, t.n, t.err = a, request, nil, 0, nil
	waitErr := l.raw.Read(t.sendAndReceive)
	sent = len(request) - len(t.out)
	n, err = t.end(waitErr)
	switch {
	case t.unusable:
		return 0, 0, errUnusable
	case t.batched && t.batch.Finish() != batch.Sent:
		return batchError(t.batch.Finish(), len(request), waitErr)
	case err == errWouldBlock:
		return l.sendThenRead(a, request, sent)
	}
	return sent, n, err
}

// sendThenRead sends what follows the first sent bytes of request, and then reads, with the connection's own methods.
func (l *link) sendThenRead(a *upstreamAttempt, request []byte, sent int) (int, int, error) {
	a.beforeBlocking()
	to := l.conn
	if l.raw != nil && l.rawIO.tls != nil { // request is encrypted already
		to = l.rawIO.tls.NetConn()
	}
	n, err := to.Write(request[sent:])
	if sent += n; err != nil {
		return sent, 0, err
	}
	n, err = a.read(a.buf)
	return sent, n, err
}

// read reads what has arrived on the link, or waits for more.
func (a *upstreamAttempt) read(p []byte) (int, error) {
	a.beforeBlocking()
	l := a.link
	if l.raw == nil || len(p) == 0 {
		return l.conn.Read(p)
	}
	t := &l.rawIO
	t.in, t.n, t.err = p, 0, nil
	return t.end(l.raw.Read(t.receiveOnly))
}

// errWouldBlock means that the socket's send buffer is full. sendAndRead never returns it.
const errWouldBlock = syscall.EAGAIN

func (t *rawIO) end(err error) (int, error) {
	n := t.n
	t.a, t.out, t.in = nil, nil, nil
	switch {
	case err != nil:
		return 0, err
	case t.err != nil:
		return 0, t.err
	case n == 0:
		return 0, io.EOF
	}
	return n, nil
}

func (t *rawIO) sendReady(fd uintptr) (done bool) {
	switch {
	case t.unchecked:
		return t.sendUnchecked(fd)
	case t.batched && t.batch.Finish() != batch.Sent:
		return true // what has arrived is not the response
	case len(t.out) == 0:
		t.batched = false
		return t.readReady(fd)
	}
	for len(t.out) > 0 {
		n, errno := socket.Send(fd, t.out, 0)
		if errno != 0 {
			t.err = errno
			return true
		}
		t.out = t.out[n:]
	}
	t.a.dropPage()
	return false
}

func (t *rawIO) readReady(fd uintptr) (done bool) {
	if t.in == nil {
		hasRoom := pressure.Of(t.a.x).MayBuffer(pageSize)
		t.a.takePage()
		t.in = t.a.buf
		if !hasRoom { // thousands of responses may wait for a lock before they are refused
			t.in = t.in[:smallRead]
		}
	}
	if t.tls != nil {
		n, err := t.tls.ReadNow(fd, t.in)
		if err == syscall.EAGAIN {
			return false
		}
		t.n, t.err = n, err
		return true
	}
	n, errno := socket.Receive(fd, t.in, 0)
	if errno == syscall.EAGAIN {
		return false
	}
	if t.n = n; errno != 0 {
		t.n, t.err = 0, errno
	}
	return true
}
