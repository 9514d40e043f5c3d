package gossip

// Status is the state of a member as this node sees it.
type Status int

const (
	// Alive: the member responds to probes, of this node or of others.
	Alive Status = iota
	// Suspect: the member did not respond to the last probe, and has sent nothing since. It counts as alive.
	Suspect
	// Dead: the member disappeared without notice.
	Dead
	// Left: the member announced that it leaves, or an operator removed it.
	Left
)

var statusNames = [...]string{"alive", "suspect", "dead", "left"}

func (s Status) String() string { return statusNames[s] }

// Member is one node of the cluster as this node sees it.
type Member struct {
	ID      NodeID
	Name    string
	Address string // IP and port for gossip
	Peer    string // host and port of its other services
	Status  Status
	Role    Role
	Version string
	Region  string
	// NoGateway means that the node runs no gateway.
	NoGateway bool
	// ReadOnly means that the node is an edge whose changes count only for itself.
	ReadOnly bool
	// UDPBlocked means that the member is alive, but responds to this node only over TCP.
	UDPBlocked bool

	boot string // identifies one run of the node's process
}

// alive reports whether the member can be contacted.
func (m Member) alive() bool { return m.Status == Alive || m.Status == Suspect }

// fullName returns the member's name in memberlist. It contains the boot, so that a node that returns at another
// address is a new member and not an address conflict.
func fullName(id NodeID, boot string) string { return string(id) + "-" + boot }

func (m Member) fullName() string { return fullName(m.ID, m.boot) }
