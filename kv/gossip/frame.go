package gossip

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"net"
	"time"
)

// A frame is one message of gv-spread/1:
//
//	u32 length of the body
//	u32 CRC-32C of kind and body
//	u8  kind
//	    body
type frameKind uint8

// The kinds of frames. The first in each direction of a connection is a hello.
const (
	frameHello    frameKind = iota + 1
	frameDigest             // a digest: heads and what is applied
	frameChanges            // pushed, or an answer to a pull
	framePull               // requests the changes after a head
	frameSnapshot           // an answer to a pull: chunks follow
	frameChunk              // a part of a snapshot, zstd
	frameEnd                // end of the response to a pull
	frameBusy               // too many pulls: retry later
	frameNotVoter           // only a voter can respond to this
	frameDiverged           // the requested head is not in this history; with a stream and this node's head
	frameRefusal            // with a reason; the connection ends
	frameVector             // requests the changes of a plane that a vector lacks
	frameFlood              // changes of a plane: pushed, or the response to a vector
	frameBrief              // a brief
)

const (
	frameHeaderBytes = 4 + 4 + 1
	// maxChangesBytes is the maximum size of a frame of changes. The largest commit fits: 4 MiB in 10,000
	// operations.
	maxChangesBytes = 12 << 20
	// chunkBytes is the size of a snapshot's frames.
	chunkBytes = 256 << 10
	// maxFloodFrame is the maximum size of a frame of a plane's changes. A change of the maximum size fits.
	maxFloodFrame = 2 << 20
	// maxSmallBytes is the maximum size of all other frames.
	maxSmallBytes = 4 << 10
)

// maxBody returns the maximum size of a kind's body, or 0 for an unknown kind.
func (k frameKind) maxBody() int {
	switch k {
	case frameChanges:
		return maxChangesBytes
	case frameFlood:
		return maxFloodFrame
	case frameVector:
		return 1 + MaxVectorBytes
	case frameChunk:
		return chunkBytes
	case frameHello, frameDigest, frameBrief, framePull, frameSnapshot, frameEnd, frameBusy, frameNotVoter, frameDiverged, frameRefusal:
		return maxSmallBytes
	}
	return 0
}

// Time limits of a connection. A Wire may postpone them while a large frame makes progress.
const (
	// idleTime is how long a connection may be silent. Each side sends something every keepAlive.
	idleTime  = 15 * time.Second
	keepAlive = 5 * time.Second
	// frameTime is the time limit for writing a frame.
	frameTime = 30 * time.Second
	// helloTime is the time limit for dialling, and for each hello.
	helloTime = 5 * time.Second
)

var errFrame = errors.New("frame is damaged")

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// connection reads and writes frames. One goroutine reads, one writes.
type connection struct {
	net.Conn
	restricted Plane // nil unless the other side is read-only, see Options.Restrict
	in         *bufio.Reader
	onData     func()    // called by the reader when data arrives; may be nil
	key        packetKey // sent in this node's hello
}

func newConnection(conn net.Conn) *connection {
	c := &connection{Conn: conn}
	c.in = bufio.NewReaderSize(notifyingReader{c}, 16<<10)
	return c
}

// notifyingReader reads from a connection and calls its onData.
type notifyingReader struct{ c *connection }

func (a notifyingReader) Read(b []byte) (int, error) {
	n, err := a.c.Conn.Read(b)
	if n > 0 && a.c.onData != nil {
		a.c.onData()
	}
	return n, err
}

func (c *connection) write(kind frameKind, body []byte) error {
	if len(body) > kind.maxBody() {
		return fmt.Errorf("frame of kind %d has %d bytes, at most %d are allowed", kind, len(body), kind.maxBody())
	}
	c.SetWriteDeadline(time.Now().Add(frameTime))
	_, err := c.Write(appendFrame(make([]byte, 0, frameHeaderBytes+len(body)), kind, body))
	return err
}

func appendFrame(buf []byte, kind frameKind, body []byte) []byte {
	buf = binary.BigEndian.AppendUint32(buf, uint32(len(body)))
	buf = binary.BigEndian.AppendUint32(buf, frameSum(kind, body))
	buf = append(buf, byte(kind))
	return append(buf, body...)
}

func frameSum(kind frameKind, body []byte) uint32 {
	return crc32.Update(crc32.Checksum([]byte{byte(kind)}, castagnoli), castagnoli, body)
}

// read waits at most idle for a frame to begin, and twice as long for its end.
func (c *connection) read(idle time.Duration) (frameKind, []byte, error) {
	c.SetReadDeadline(time.Now().Add(idle))
	if _, err := c.in.Peek(1); err != nil {
		return 0, nil, err
	}
	c.SetReadDeadline(time.Now().Add(2 * idle))
	return readFrame(c.in)
}

// readFrame allocates at most about twice the bytes received, whatever length the frame declares.
func readFrame(r io.Reader) (frameKind, []byte, error) {
	var header [frameHeaderBytes]byte
	if _, err := io.ReadFull(r, header[:]); err != nil {
		return 0, nil, err
	}
	length, sum, kind := binary.BigEndian.Uint32(header[:]), binary.BigEndian.Uint32(header[4:]), frameKind(header[8])
	if uint64(length) > uint64(kind.maxBody()) {
		return 0, nil, fmt.Errorf("%w: kind %d with %d bytes", errFrame, kind, length)
	}
	if kind.maxBody() == 0 {
		return 0, nil, fmt.Errorf("%w: kind %d is unknown", errFrame, kind)
	}
	var body bytes.Buffer
	if _, err := io.CopyN(&body, r, int64(length)); err != nil {
		return 0, nil, errors.Join(io.ErrUnexpectedEOF, err)
	}
	if frameSum(kind, body.Bytes()) != sum {
		return 0, nil, fmt.Errorf("%w: its checksum is wrong", errFrame)
	}
	return kind, body.Bytes(), nil
}
