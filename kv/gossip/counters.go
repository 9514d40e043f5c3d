package gossip

import "sync"

// Counts is a snapshot of a Peer's event counters since its start.
type Counts struct {
	HeadsSent      uint64 // packets with heads sent
	HeadsReceived  uint64 // packets with heads received
	Answers        uint64 // heads sent immediately to a member that lacks something; included in HeadsSent
	PacketsDropped uint64 // messages dropped because the inbox was full
	PacketsBad     uint64 // malformed messages

	StreamsRefused     uint64 // memberlist's streams: too many, or malformed
	ConnectionsRefused uint64 // for changes: too many, wrong cluster or version, or wrong node id

	Pushes        uint64 // messages with changes sent to neighbours
	PushedChanges uint64 // changes in Pushes
	PushesSkipped uint64 // a neighbour was too far behind and must pull
	Received      uint64 // changes received by pushes and pulls
	Applied       uint64 // changes in Received that were new
	Repeated      uint64 // messages without a new change
	Neighbours    int    // members connected to exchange pushes

	Pulls           uint64 // successful pulls
	PullsFailed     uint64
	PullsServed     uint64 // pulls by other nodes
	PullsBusy       uint64 // refused because too many were running
	Snapshots       uint64 // restored from other nodes
	SnapshotsServed uint64
	AlarmsRaised    uint64 // occurrences of all alarms
}

// Counts returns the current values of the counters.
func (p *Peer) Counts() Counts {
	p.counting.Lock()
	counts := p.counts
	p.counting.Unlock()
	counts.Neighbours = p.Neighbours()
	return counts
}

type counters struct {
	counting sync.Mutex // guards counts
	counts   Counts
}

// count adds n to a field of c.counts.
func (c *counters) count(field *uint64, n int) {
	c.counting.Lock()
	defer c.counting.Unlock()
	*field += uint64(n)
}
