package nodeauth

import (
	"bytes"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"sync"
	"sync/atomic"
	"time"

	"grapevine/internal/base/clock"
	"grapevine/internal/base/xslices"
	"grapevine/kv"
)

// ErrNoMember is returned by Open for a node that has neither founded nor joined a cluster.
var ErrNoMember = errors.New("this node is not a member of a cluster")

// Options are used by Bootstrap, Join and Open.
type Options struct {
	// Path is the identity file; "" means in memory only.
	Path string
	// Node is the node's id.
	Node string
	// Insecure disables TLS; then only loopback addresses are allowed.
	Insecure bool
	// Denied reports whether a node was revoked; nil means that none is. It is called in each handshake and must
	// be fast.
	Denied func(node string) bool
	// Clock is used to issue and verify certificates and tokens; nil: the system's.
	Clock *clock.Clock
}

// Identity is this node's membership in a cluster, with its keys and certificates.
type Identity struct {
	options   Options
	cluster   *Cluster
	authority *Authority // nil on an edge
	key       ed25519.PrivateKey
	self      Peer

	// mu serializes changes of the file and of the field now, which has the file's current content.
	mu  sync.Mutex
	now atomic.Pointer[holding]

	untimely atomic.Pointer[Untimely]
	recheck  chan struct{} // holds one pending call of Recheck
}

// Bootstrap creates a cluster with this node as its first voter. It returns an error if the node is already a member
// of a cluster.
func Bootstrap(o Options) (*Identity, error) {
	h, err := o.load()
	if err == nil && h.cluster != nil {
		return nil, fmt.Errorf("founding a cluster: this node is already a member of cluster %s", h.cluster.id)
	}
	key, err := o.keyOf(h, err)
	if err != nil {
		return nil, err
	}
	authority, err := newAuthority()
	if err != nil {
		return nil, err
	}
	der, err := authority.issue(o.Node, Voter, publicOf(key), o.Clock.Now())
	if err != nil {
		return nil, err
	}
	gossipKey := make([]byte, gossipKeySize)
	rand.Read(gossipKey)
	self := Peer{Node: o.Node, Role: Voter, Key: PublicKey(publicOf(key))}
	return o.take(key, self, admission{authority.cluster, authority.caKey, authority.voterKey, der, [][]byte{gossipKey}})
}

// Open reads this node's identity. It returns ErrNoMember if the node is not a member of a cluster. An expired
// certificate is no error: the node serves requests without its peers until the certificate is renewed.
func Open(o Options) (*Identity, error) {
	h, err := o.load()
	switch {
	case errors.Is(err, fs.ErrNotExist) || err == nil && h.cluster == nil:
		return nil, ErrNoMember
	case err != nil:
		return nil, err
	case h.peer.Node != o.Node:
		return nil, fmt.Errorf("identity %q: belongs to node %s, but this is node %s; a copied data directory needs its own id and identity",
			o.Path, h.peer.Node, o.Node)
	}
	return o.identity(h), nil
}

func (o Options) load() (*holding, error) {
	if err := CheckNodeID(o.Node); err != nil {
		return nil, err
	}
	return load(o.Path)
}

// keyOf returns the node's key from the result of load, or creates and saves one before it is sent to other
// nodes. The key is permanent, because the node's id is bound to it.
func (o Options) keyOf(h *holding, err error) (ed25519.PrivateKey, error) {
	switch {
	case err == nil:
		return h.key, nil
	case !errors.Is(err, fs.ErrNotExist):
		return nil, err
	}
	key, err := newKey()
	if err != nil {
		return nil, err
	}
	return key, save(o.Path, &holding{key: key})
}

func newKey() (ed25519.PrivateKey, error) {
	_, key, err := ed25519.GenerateKey(rand.Reader)
	return key, err
}

// admission is what a node needs to be a member.
type admission struct {
	cluster         *Cluster
	caKey, voterKey ed25519.PrivateKey // nil for an edge
	certificate     []byte
	gossip          [][]byte
}

// take saves the certificate and keys with which the node was admitted to a cluster, and returns the resulting Identity. It
// returns an error if the certificate is not for self.
func (o Options) take(key ed25519.PrivateKey, self Peer, a admission) (*Identity, error) {
	leaf, err := x509.ParseCertificate(a.certificate)
	if err != nil {
		return nil, err
	}
	b := blocks{cas: []*x509.Certificate{a.cluster.ca}, leaves: []*x509.Certificate{leaf}, gossip: a.gossip}
	for _, key := range []ed25519.PrivateKey{key, a.caKey, a.voterKey} {
		if key != nil {
			b.keys = append(b.keys, key)
		}
	}
	h, err := b.assemble()
	if err != nil {
		return nil, err
	}
	if h.peer != self {
		return nil, fmt.Errorf("the certificate is for %s, want %s", h.peer, self)
	}
	if err := save(o.Path, h); err != nil {
		return nil, err
	}
	return o.identity(h), nil
}

func (o Options) identity(h *holding) *Identity {
	i := &Identity{options: o, cluster: h.cluster, authority: h.authority, key: h.key, self: h.peer, recheck: make(chan struct{}, 1)}
	i.now.Store(h)
	return i
}

// Node returns this node's id.
func (i *Identity) Node() string { return i.self.Node }

// Role returns this node's role.
func (i *Identity) Role() Role { return i.self.Role }

// Self returns this node as its peers see it.
func (i *Identity) Self() Peer { return i.self }

// Cluster returns this node's cluster.
func (i *Identity) Cluster() *Cluster { return i.cluster }

// Authority returns the keys that only voters have, or nil on an edge.
func (i *Identity) Authority() *Authority { return i.authority }

// Insecure reports whether TLS is disabled.
func (i *Identity) Insecure() bool { return i.options.Insecure }

// Verify checks that a voter of this cluster signed the head.
func (i *Identity) Verify(head kv.Head) error { return i.cluster.Verify(head) }

// Expires returns when this node's certificate expires.
func (i *Identity) Expires() time.Time { return i.now.Load().leaf.NotAfter }

// GossipKeys returns the gossip keys, 32 bytes each, the one for encryption first.
func (i *Identity) GossipKeys() [][]byte {
	return xslices.Map(i.now.Load().gossip, bytes.Clone)
}

// SetGossipKeys replaces the gossip keys. They are on disk when it returns.
func (i *Identity) SetGossipKeys(keys [][]byte) error {
	if err := checkGossipKeys(keys); err != nil {
		return err
	}
	return i.change(func(h *holding) (*holding, error) {
		next := *h
		next.gossip = xslices.Map(keys, bytes.Clone)
		return &next, nil
	})
}

// change replaces the holding, first on disk and then for readers.
func (i *Identity) change(to func(*holding) (*holding, error)) error {
	i.mu.Lock()
	defer i.mu.Unlock()
	next, err := to(i.now.Load())
	if err == nil {
		err = save(i.options.Path, next)
	}
	if err != nil {
		return err
	}
	i.now.Store(next)
	return nil
}

func (i *Identity) time() time.Time { return i.options.Clock.Now() }

func (i *Identity) denied(node string) bool {
	return i.options.Denied != nil && i.options.Denied(node)
}

func publicOf(key ed25519.PrivateKey) ed25519.PublicKey { return key.Public().(ed25519.PublicKey) }
