package eventloop

import "grapevine/internal/base/socket"

// rawIO reads and writes sockets that other goroutines may close at any time. The descriptor stays open during each
// call. Otherwise, a new connection could reuse its number and receive the data.
type rawIO struct {
	read, write func(fd uintptr) // created once

	socket        *Socket
	done          bool
	message, tail []byte
	sent          int
}

// receive calls the socket's receive function, unless the connection is closed.
func (r *rawIO) receive(s *Socket) (done, open bool) {
	if fd, ok := s.tcp.Acquire(); ok {
		defer s.tcp.Release()
		return s.receive(fd), true
	}
	if r.read == nil {
		r.read = func(fd uintptr) { r.done = r.socket.receive(fd) }
	}
	r.socket = s
	open = s.raw.Control(r.read) == nil
	return r.done, open
}

// send writes message and tail, which may be empty. It returns the number of bytes that the socket took without waiting.
// That is 0 after an error.
func (r *rawIO) send(s *Socket, message, tail []byte) int {
	if fd, ok := s.tcp.Acquire(); ok {
		defer s.tcp.Release()
		return sendNow(fd, message, tail)
	}
	if r.write == nil {
		r.write = func(fd uintptr) { r.sent = sendNow(fd, r.message, r.tail) }
	}
	r.message, r.tail, r.sent = message, tail, 0
	_ = s.raw.Control(r.write) // fails only if the connection is closed
	r.tail = nil
	return r.sent
}

func sendNow(fd uintptr, message, tail []byte) (sent int) {
	if len(tail) == 0 {
		sent, _ = socket.Send(fd, message, 0)
	} else {
		sent, _ = socket.SendBoth(fd, message, tail)
	}
	return max(sent, 0) // the owner gets the error from its own write
}
