package gossip

import (
	"fmt"

	"grapevine/kv"
	"grapevine/kv/codec"
)

// spreadVersion is the version of the hello of gv-spread/1.
const spreadVersion = 2

// purpose is the use of a connection.
type purpose uint8

const (
	toPush purpose = iota + 1
	toPull
)

// hello is the first frame in each direction: u8 version, text cluster, u8 purpose, 16 bytes key, digest.
type hello struct {
	cluster string
	purpose purpose
	key     packetKey // seals the sender's packets, see packetKey
	digest  digest
}

func (h hello) encode() []byte {
	var e encoder
	e.U8(spreadVersion)
	e.text(h.cluster, maxCluster)
	e.U8(uint8(h.purpose))
	e.Raw(h.key[:])
	return h.digest.encode(e.Buf, maxProblem)
}

func decodeHello(b []byte) (hello, error) {
	d := newDecoder(b)
	d.Version(spreadVersion)
	h := hello{cluster: d.text(maxCluster), purpose: purpose(d.U8()), key: packetKey(d.Take(len(packetKey{})))}
	if d.Problem != "" {
		return hello{}, fmt.Errorf("hello %s", d.Problem)
	}
	if h.purpose != toPush && h.purpose != toPull {
		return hello{}, fmt.Errorf("hello has purpose %d", h.purpose)
	}
	var err error
	h.digest, err = decodeDigest(d.Rest)
	return h, err
}

// changes is encoded as u8 stream, head since, head upTo, u32 count, and for each change u32 length and content.
type changes struct {
	stream      StreamID
	since, upTo kv.Head // heads before the first and after the last change
	list        [][]byte
}

func (c changes) encode() []byte {
	size := 512
	for _, change := range c.list {
		size += 4 + len(change)
	}
	e := newEncoder(make([]byte, 0, size))
	e.U8(uint8(c.stream))
	e.head(c.since)
	e.head(c.upTo)
	e.list(c.list)
	return e.Buf
}

func decodeChanges(b []byte) (changes, error) {
	d := newDecoder(b)
	c := changes{stream: StreamID(d.U8()), since: d.head(), upTo: d.head(), list: d.list()}
	return codec.Result(c, "message with changes", d.End())
}

// planeChanges is encoded as u8 plane, u32 count, and for each change u32 length and content.
type planeChanges struct {
	plane StreamID
	list  [][]byte
}

func (c planeChanges) encode() []byte {
	size := 1 + 4
	for _, change := range c.list {
		size += 4 + len(change)
	}
	e := newEncoder(make([]byte, 0, size))
	e.U8(uint8(c.plane))
	e.list(c.list)
	return e.Buf
}

func decodePlaneChanges(b []byte) (planeChanges, error) {
	d := newDecoder(b)
	c := planeChanges{plane: StreamID(d.U8()), list: d.list()}
	return codec.Result(c, "message with changes", d.End())
}

// list writes u32 count, and for each change u32 length and content.
func (e *encoder) list(list [][]byte) {
	e.U32(uint32(len(list)))
	for _, change := range list {
		e.Bytes(change)
	}
}

func (d *decoder) list() (list [][]byte) {
	for n := d.Count(4); n > 0 && d.Problem == ""; n-- {
		list = append(list, d.Slice())
	}
	return list
}

// point is a stream at a head: where a pull starts, or where a snapshot ends. It is encoded as u8 stream, head.
type point struct {
	stream StreamID
	head   kv.Head
}

func (p point) encode() []byte {
	var e encoder
	e.U8(uint8(p.stream))
	e.head(p.head)
	return e.Buf
}

func decodePoint(b []byte) (point, error) {
	d := newDecoder(b)
	p := point{stream: StreamID(d.U8()), head: d.head()}
	return codec.Result(p, "head of a stream", d.End())
}
