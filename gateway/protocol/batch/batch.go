// Package batch sends the small messages of many goroutines together, each on its own connection.
//
// The writes of a batch follow each other directly, while the kernel's code is in the processor's caches. One system
// call checks for all its requests that nothing has arrived on their reused connections. A batch has no timer and no
// goroutine of its own. The goroutine with the first message yields to the other runnable goroutines, and then sends
// the batch.
package batch

import (
	"sync"

	"golang.org/x/sys/unix"

	"grapevine/internal/base/socket"
)

const (
	// maxMessages limits the size of a batch, and so the time that its first message waits.
	maxMessages = 64
	// maxMessageSize is the size of the largest message in a batch. The send buffer of an idle socket has room for it.
	maxMessageSize = 4 << 10
)

// batch is a list of requests and responses.
type batch struct {
	// These three slices have one element for each request.
	conns []*Conn
	polls []unix.PollFd
	ends  []int // where each request ends in data
	data  []byte

	writers []*Writer
}

var batches = sync.Pool{New: func() any { return new(batch) }}

func (b *batch) size() int { return len(b.conns) + len(b.writers) }

func (b *batch) addRequest(c *Conn, fd uintptr, request []byte) {
	c.result = waiting // no other goroutine knows c yet
	b.conns = append(b.conns, c)
	b.polls = append(b.polls, unix.PollFd{Fd: int32(fd), Events: unix.POLLIN})
	b.data = append(b.data, request...)
	b.ends = append(b.ends, len(b.data))
}

func (b *batch) addResponse(w *Writer) {
	w.written.Add(1)
	b.writers = append(b.writers, w)
}

// send sends the messages of a closed batch, and releases the batch.
func (b *batch) send() {
	if len(b.conns) > 0 {
		b.sendRequests()
	}
	for _, w := range b.writers {
		w.send()
	}
	for _, w := range b.writers { // only now, so that an idle processor is not woken for each of them
		w.written.Done()
	}
	clear(b.writers)
	b.writers = b.writers[:0]
	batches.Put(b)
}

func (b *batch) sendRequests() {
	// If a connection was closed, its descriptor may belong to another one now. That is harmless, because
	// polling changes nothing, and Conn.send doesn't use these descriptors.
	checked := socket.Poll(b.polls) == 0
	begin := 0
	for i, c := range b.conns {
		c.send(b.data[begin:b.ends[i]], checked && b.polls[i].Revents == 0)
		begin = b.ends[i]
	}
	clear(b.conns)
	b.conns, b.polls, b.ends, b.data = b.conns[:0], b.polls[:0], b.ends[:0], b.data[:0]
}
