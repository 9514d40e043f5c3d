package gossip

import "iter"

// Plane is replicated data that consists of many sequences of changes, whereas a Stream has one. Each owner creates its own
// sequence, and every node replicates all of them. There is no common head: two nodes may each have changes that
// the other lacks. The plane defines the format and the order of changes. A change has at most 1 MiB,
// because it is sent in one frame.
//
//	heads    the digest, 8 bytes; nodes with equal digests have the same changes
//	pushes   new changes, made or received, go to the neighbours; see Options.CanWait
//	pulls    a node with another digest sends its vector and gets what it lacks
//
// All methods may be called concurrently, and none may wait for the network.
type Plane interface {
	ID() StreamID
	// Digest returns a hash of the plane's state. Two states have the same one with a probability of 1 in 2^64.
	Digest() uint64
	// Changed returns a channel that is closed when the digest changes.
	Changed() <-chan struct{}
	// Made returns the changes that this node made since the last call, oldest first, without the changes from Apply.
	// Only the Peer calls it.
	Made() [][]byte
	// Vector returns the position in each sequence, in at most MaxVectorBytes.
	Vector() []byte
	// Delta returns the changes that a node with this vector lacks, each sequence oldest first, as of the time
	// of the call. behind reports whether the vector contains something that this node lacks. An error means
	// that the vector is invalid.
	Delta(vector []byte) (changes iter.Seq[[]byte], behind bool, err error)
	// Apply applies changes as far as their predecessors exist, and returns the new ones, to be forwarded. gap
	// reports whether one was skipped because earlier changes are missing; they are pulled then. An error means
	// that a change is invalid; those before it have been applied and are in fresh.
	Apply(changes [][]byte) (fresh [][]byte, gap bool, err error)
}

// MaxVectorBytes is the maximum size of a vector: 40 bytes for each of 25,000 owners.
const MaxVectorBytes = 1 << 20
