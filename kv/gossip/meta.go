package gossip

import (
	"errors"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Limits of a node's metadata, in bytes. All fields together fit into the 512 bytes that memberlist allows.
const (
	maxIDBytes      = 64
	maxNameBytes    = 96
	maxVersionBytes = 48
	maxRegionBytes  = 64
	maxAddressBytes = 96
	maxBootBytes    = 32
)

// metaVersion is the first byte of an encoded Meta.
const metaVersion = 1

// NodeID identifies a node for its whole life, independent of its host. It has 1 to 64 characters of a-z, 0-9.
type NodeID string

// Role is a node's part in raft.
type Role uint8

// A Voter confirms writes, a Learner gets raft's log and may become a voter, an Edge gets changes by gossip.
const (
	Voter Role = iota + 1
	Learner
	Edge
)

var roleNames = map[Role]string{Voter: "voter", Learner: "learner", Edge: "edge"}

func (r Role) String() string {
	if name, ok := roleNames[r]; ok {
		return name
	}
	return fmt.Sprintf("role %d", uint8(r))
}

// Meta is the metadata that a node publishes to all members.
type Meta struct {
	ID      NodeID
	Name    string // for display only
	Role    Role
	Version string // version of the program
	Region  string // may be empty
	// Peer is the address of the node's other services for nodes, as host:port. Empty: the gossip address.
	Peer string
	// NoGateway means that the node serves no requests, so writers don't wait for it to apply a change.
	NoGateway bool
	// ReadOnly means that the node relays no changes of planes. It must not change.
	ReadOnly bool
}

// check rejects values that are too long, or that would garble a table or a log line.
func (m Meta) check() error {
	return errors.Join(
		checkID(m.ID),
		checkText("name", m.Name, maxNameBytes),
		checkText("version", m.Version, maxVersionBytes),
		checkText("region", m.Region, maxRegionBytes),
		checkText("peer address", m.Peer, maxAddressBytes),
		checkRole(m.Role),
	)
}

func checkID(id NodeID) error {
	notPlain := func(r rune) bool { return (r < 'a' || r > 'z') && (r < '0' || r > '9') }
	if id == "" || len(id) > maxIDBytes || strings.ContainsFunc(string(id), notPlain) {
		return fmt.Errorf("node id %.80q: want 1 to %d of a-z and 0-9", string(id), maxIDBytes)
	}
	return nil
}

func checkText(what, text string, max int) error {
	notPrintable := func(r rune) bool { return !unicode.IsPrint(r) }
	switch {
	case len(text) > max:
		return fmt.Errorf("%s %.20q...: has %d bytes, at most %d are allowed", what, text, len(text), max)
	case !utf8.ValidString(text) || strings.ContainsFunc(text, notPrintable):
		return fmt.Errorf("%s %q: has characters that can't be printed", what, text)
	}
	return nil
}

func checkRole(r Role) error {
	if _, ok := roleNames[r]; !ok {
		return fmt.Errorf("%v: want voter, learner or edge", r)
	}
	return nil
}

// Flags of an encoded Meta.
const (
	flagNoGateway = 1 << iota
	flagReadOnly
)

// encodeMeta writes a valid Meta: u8 version, text id, text name, u8 role, text version, text region, text peer,
// and u8 flags if any is set.
func encodeMeta(m Meta) []byte {
	var e encoder
	e.U8(metaVersion)
	e.text(string(m.ID), maxIDBytes)
	e.text(m.Name, maxNameBytes)
	e.U8(uint8(m.Role))
	e.text(m.Version, maxVersionBytes)
	e.text(m.Region, maxRegionBytes)
	e.text(m.Peer, maxAddressBytes)
	var flags uint8
	if m.NoGateway {
		flags |= flagNoGateway
	}
	if m.ReadOnly {
		flags |= flagReadOnly
	}
	if flags != 0 {
		e.U8(flags)
	}
	return e.Buf
}

func decodeMeta(b []byte) (Meta, error) {
	d := newDecoder(b)
	d.Version(metaVersion)
	m := Meta{
		ID:      NodeID(d.text(maxIDBytes)),
		Name:    d.text(maxNameBytes),
		Role:    Role(d.U8()),
		Version: d.text(maxVersionBytes),
		Region:  d.text(maxRegionBytes),
		Peer:    d.text(maxAddressBytes),
	}
	if len(d.Rest) > 0 && d.Problem == "" {
		flags := d.U8()
		if flags == 0 || flags > flagNoGateway|flagReadOnly {
			return Meta{}, fmt.Errorf("node metadata has flags %#x, only %#x and %#x are known", flags, flagNoGateway, flagReadOnly)
		}
		m.NoGateway, m.ReadOnly = flags&flagNoGateway != 0, flags&flagReadOnly != 0
	}
	if problem := d.End(); problem != "" {
		return Meta{}, fmt.Errorf("node metadata %s", problem)
	}
	return m, m.check()
}
