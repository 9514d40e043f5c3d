package gossip

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"

	"grapevine/kv"
)

// Kinds of the messages that memberlist carries. The kind is the first byte.
const (
	// messageDigest is followed by a digest.
	messageDigest = 1
	// messageDeparted is followed by a text: the full name of a member that left permanently.
	messageDeparted = 2
)

const (
	digestVersion = 2
	// maxTableHash is the maximum length of the hash of a node's route table, in bytes.
	maxTableHash = 32
	// maxProblem is the maximum length in bytes of the error text in a report, which says what a node serves.
	maxProblem = 255
	// packetProblem replaces maxProblem in a UDP packet, which has less room.
	packetProblem = 40
)

// digest describes how far a node has got, without containing any changes. It has an entry for each of the two kinds of replicated
// data. A stream, such as the operators' keys, is one sequence of changes, and is described by its latest change. A plane, such as
// the ephemeral keys, has a sequence for each node, and is described by a hash of its state.
//
// Nodes exchange digests in UDP packets, in memberlist's exchanges of state, and over their connections to neighbours.
type digest struct {
	id      NodeID
	boot    string // identifies this run of the node's process
	members uint64 // a hash of the members that it sees alive
	report  report // the revision and the route table that the node serves
	heads   []streamHead
	planes  []planeDigest
}

// streamHead identifies the latest change of a stream.
type streamHead struct {
	stream StreamID
	head   kv.Head
}

// planeDigest has the hash of a plane's state. Streams and planes have ids of the same type.
type planeDigest struct {
	plane  StreamID
	digest uint64
}

// encode appends u8 version, text id, text boot, u64 members, u64 seq, rev applied, text table
// hash, text problem, u8 number of streams, each u8 id and head, u8 number of planes, each
// u8 id and u64 digest: about 200 bytes. problem is the maximum length of the report's error text.
func (d digest) encode(buf []byte, problem int) []byte {
	e := newEncoder(buf)
	e.U8(digestVersion)
	e.text(string(d.id), maxIDBytes)
	e.text(d.boot, maxBootBytes)
	e.U64(d.members)
	e.U64(d.report.seq)
	e.rev(d.report.applied.Rev)
	e.text(d.report.applied.TableHash, maxTableHash)
	e.text(d.report.applied.Err, problem)
	e.U8(uint8(len(d.heads)))
	for _, h := range d.heads {
		e.U8(uint8(h.stream))
		e.head(h.head)
	}
	e.U8(uint8(len(d.planes)))
	for _, p := range d.planes {
		e.U8(uint8(p.plane))
		e.U64(p.digest)
	}
	return e.Buf
}

func decodeDigest(b []byte) (digest, error) {
	d := newDecoder(b)
	d.Version(digestVersion)
	g := digest{id: NodeID(d.text(maxIDBytes)), boot: d.text(maxBootBytes), members: d.U64()}
	g.report.seq = d.U64()
	g.report.applied = Applied{Rev: d.rev(), TableHash: d.text(maxTableHash), Err: printable(d.text(maxProblem))}
	for range d.count("streams") {
		g.heads = append(g.heads, streamHead{StreamID(d.U8()), d.head()})
	}
	for range d.count("planes") {
		g.planes = append(g.planes, planeDigest{StreamID(d.U8()), d.U64()})
	}
	if problem := d.End(); problem != "" {
		return digest{}, fmt.Errorf("digest %s", problem)
	}
	return g, g.check()
}

// count reads a count of at most maxStreams.
func (d *decoder) count(what string) uint8 {
	n := d.U8()
	if n > maxStreams {
		d.Fail("has too many " + what)
		return 0
	}
	return n
}

// printable removes invalid UTF-8, and replaces control characters, because terminals interpret them.
func printable(s string) string {
	return strings.Map(func(r rune) rune {
		if !unicode.IsPrint(r) {
			return ' '
		}
		return r
	}, strings.ToValidUTF8(s, ""))
}

// check rejects content that no correct node sends.
func (g digest) check() error {
	err := errors.Join(checkID(g.id), checkWord("boot", g.boot, maxBootBytes), checkText("table hash", g.report.applied.TableHash, maxTableHash))
	if err != nil {
		return err
	}
	var ids []StreamID
	for _, h := range g.heads {
		ids = append(ids, h.stream)
	}
	for _, p := range g.planes {
		ids = append(ids, p.plane)
	}
	for i, id := range ids {
		if slices.Contains(ids[:i], id) {
			return fmt.Errorf("digest has stream %d twice", id)
		}
	}
	return nil
}

// head returns the digest's head of a stream, and whether it has one.
func (g digest) head(stream StreamID) (kv.Head, bool) {
	for _, h := range g.heads {
		if h.stream == stream {
			return h.head, true
		}
	}
	return kv.Head{}, false
}
