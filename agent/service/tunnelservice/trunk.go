package tunnelservice

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"sync"
	"syscall"
)

// A trunk carries many relayed connections, its streams, on one connection between two nodes. Only the node that has
// dialed opens streams. A frame begins with its type in one byte, and the stream's id and a number in four bytes each.
const (
	frameOpen   = 1 + iota
	frameData   // the number of bytes that follow
	frameWindow // the number of bytes that were read, and may be sent in addition
	frameEnd    // the sender writes no more
	frameClose  // the sender neither writes nor reads any more

	frameHead = 9
	maxData   = 16 << 10
	// window is how many unread bytes a stream may have in each direction. So a stream that is not read delays no other.
	window = 256 << 10
	// maxStreams limits the streams of a trunk, and so how many a lost packet delays.
	maxStreams = 256
	// Streams wait while queueFull bytes are not sent. Frames without data don't wait, and end the trunk at maxQueue.
	queueFull = 64 << 10
	maxQueue  = 1 << 20
)

type trunk struct {
	conn net.Conn

	mu       sync.Mutex // guards the fields below, and the fields of each stream
	streams  map[uint32]*stream
	lastID   uint32
	received uint64 // the number of frames
	queue    []byte
	queued   sync.Cond
	blocked  map[*stream]struct{} // wait for room in queue
	err      error                // why the trunk has ended
}

func newTrunk(conn net.Conn) *trunk {
	t := &trunk{conn: conn, streams: map[uint32]*stream{}, blocked: map[*stream]struct{}{}}
	t.queued.L = &t.mu
	return t
}

// run sends and receives frames until the connection ends, and closes it. It calls serve in a goroutine for each stream
// that the peer opens, and waits for these calls. serve is nil on the node that has dialed.
func (t *trunk) run(serve func(*stream)) {
	var tasks sync.WaitGroup
	defer tasks.Wait()
	tasks.Go(func() { t.fail(t.writeFrames()) })
	in, data := bufio.NewReaderSize(t.conn, maxData), make([]byte, maxData)
	for {
		opened, err := t.readFrame(in, data, serve != nil)
		if err != nil {
			t.fail(err)
			return
		}
		if opened != nil {
			tasks.Go(func() { serve(opened) })
		}
	}
}

// fail ends the trunk. For its streams that is a reset, so that incomplete data does not look complete.
func (t *trunk) fail(cause error) {
	t.mu.Lock()
	t.failLocked(cause)
	t.mu.Unlock()
	t.conn.Close()
}

func (t *trunk) failLocked(cause error) {
	if t.err != nil {
		return
	}
	t.err = fmt.Errorf("the connection between the nodes has ended (%v): %w", cause, syscall.ECONNRESET)
	t.queued.Signal()
	for _, s := range t.streams {
		s.abandon()
		s.changed.Broadcast()
	}
}

// send queues a frame. The caller holds mu.
func (t *trunk) send(kind byte, id uint32, number int, data []byte) {
	if len(t.queue) > maxQueue {
		t.failLocked(fmt.Errorf("the other node has not read %d bytes", len(t.queue)))
	}
	if t.err != nil {
		return
	}
	t.queue = binary.BigEndian.AppendUint32(append(t.queue, kind), id)
	t.queue = append(binary.BigEndian.AppendUint32(t.queue, uint32(number)), data...)
	t.queued.Signal()
}

func (t *trunk) writeFrames() (err error) {
	for batch := []byte(nil); err == nil; {
		if batch, err = t.takeQueue(batch[:0]); err == nil {
			_, err = t.conn.Write(batch)
		}
	}
	return err
}

// takeQueue waits for frames, and replaces the queue with empty.
func (t *trunk) takeQueue(empty []byte) (frames []byte, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for len(t.queue) == 0 && t.err == nil {
		t.queued.Wait()
	}
	frames, t.queue = t.queue, empty
	for s := range t.blocked {
		s.changed.Broadcast()
	}
	clear(t.blocked)
	return frames, t.err
}

// readFrame handles the next frame, and returns the stream that it has opened, if any.
func (t *trunk) readFrame(in io.Reader, buffer []byte, mayOpen bool) (opened *stream, err error) {
	if _, err := io.ReadFull(in, buffer[:frameHead]); err != nil {
		return nil, err
	}
	kind, id, number := buffer[0], binary.BigEndian.Uint32(buffer[1:]), binary.BigEndian.Uint32(buffer[5:])
	if kind < frameOpen || kind > frameClose || number > window || kind == frameData && number > maxData {
		return nil, fmt.Errorf("invalid frame of type %d with the number %d", kind, number)
	}
	if kind == frameData {
		if _, err := io.ReadFull(in, buffer[:number]); err != nil {
			return nil, err
		}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.received++
	switch s := t.streams[id]; {
	case t.err != nil:
		return nil, t.err
	case kind == frameOpen && (!mayOpen || id <= t.lastID || len(t.streams) >= maxStreams):
		return nil, fmt.Errorf("stream %d may not be opened", id)
	case kind == frameOpen:
		return t.add(id), nil
	case s == nil: // the frame has crossed frameClose
		return nil, nil
	default:
		return nil, s.receive(kind, int(number), buffer)
	}
}

// open returns a new stream. The caller ensures that the trunk has fewer than maxStreams, and an unused id.
func (t *trunk) open() (*stream, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.send(frameOpen, t.lastID+1, 0, nil); t.err != nil {
		return nil, t.err
	}
	return t.add(t.lastID + 1), nil
}

// state returns the number of frames that have arrived, and whether the trunk can get further streams.
func (t *trunk) state() (received uint64, usable bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.received, t.err == nil && t.lastID < 1<<31
}
