package nodeauth

import (
	"bytes"
	"crypto/ed25519"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"grapevine/kv"
)

// holding is the content of a node's identity file. It is immutable.
//
// A node that has not joined a cluster has only a key.
type holding struct {
	key  ed25519.PrivateKey
	leaf *x509.Certificate // the node's certificate
	peer Peer              // the content of leaf

	cluster   *Cluster
	authority *Authority // nil on an edge
	gossip    [][]byte   // gossip keys, the one for encryption first
}

// Types of the file's PEM blocks. The purpose of each certificate and key follows from its content.
const (
	blockCertificate = "CERTIFICATE"
	blockKey         = "PRIVATE KEY"
	blockGossip      = "GRAPEVINE GOSSIP KEY"
)

// gossipKeySize is the key size of AES-256, in bytes.
const gossipKeySize = 32

// maxGossipKeys is the maximum number of gossip keys. There is more than one only during a rotation.
const maxGossipKeys = 16

func (h *holding) encode() ([]byte, error) {
	var buf bytes.Buffer
	write := func(kind string, data []byte) { pem.Encode(&buf, &pem.Block{Type: kind, Bytes: data}) }
	// The certificates come first, so that a truncated file never looks like the file of a node that has not joined
	// yet.
	if h.cluster != nil {
		write(blockCertificate, h.leaf.Raw)
		write(blockCertificate, h.cluster.ca.Raw)
	}
	for _, key := range h.gossip {
		write(blockGossip, key)
	}
	keys := []ed25519.PrivateKey{h.key}
	if h.authority != nil {
		keys = append(keys, h.authority.caKey, h.authority.voterKey)
	}
	for _, key := range keys {
		der, err := x509.MarshalPKCS8PrivateKey(key)
		if err != nil {
			return nil, err
		}
		write(blockKey, der)
	}
	return buf.Bytes(), nil
}

// blocks are the decoded PEM blocks of the file.
type blocks struct {
	cas, leaves []*x509.Certificate
	keys        []ed25519.PrivateKey
	gossip      [][]byte
}

// decode reverses encode, and checks that the parts belong together.
func decode(data []byte) (*holding, error) {
	b, err := readBlocks(data)
	if err != nil {
		return nil, err
	}
	if len(b.cas) == 0 && len(b.leaves) == 0 {
		if len(b.keys) != 1 {
			return nil, fmt.Errorf("holds %d keys and no certificate", len(b.keys))
		}
		return &holding{key: b.keys[0]}, nil
	}
	if len(b.cas) != 1 || len(b.leaves) != 1 {
		return nil, fmt.Errorf("holds %d CA certificates and %d node certificates, want one of each", len(b.cas), len(b.leaves))
	}
	return b.assemble()
}

// fileFormat is the newest format of the identity file that this program can read. The header Format of the
// first block has the number of the format; in the first format there is no such header.
const fileFormat = 1

func readBlocks(data []byte) (b blocks, err error) {
	for len(bytes.TrimSpace(data)) > 0 {
		block, rest := pem.Decode(data)
		if block == nil {
			return blocks{}, errors.New("is not a PEM file, or is truncated")
		}
		if format, _ := strconv.Atoi(block.Headers["Format"]); format > fileFormat {
			return blocks{}, &kv.NewerError{What: "it", Format: format, Known: fileFormat}
		}
		data = rest
		if err := b.add(block); err != nil {
			return blocks{}, err
		}
	}
	return b, nil
}

func (b *blocks) add(block *pem.Block) error {
	switch block.Type {
	case blockCertificate:
		cert, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return err
		}
		if cert.IsCA {
			b.cas = append(b.cas, cert)
		} else {
			b.leaves = append(b.leaves, cert)
		}
	case blockKey:
		parsed, err := x509.ParsePKCS8PrivateKey(block.Bytes)
		if err != nil {
			return errors.New("a private key can't be read") // the error may contain parts of the key
		}
		key, ok := parsed.(ed25519.PrivateKey)
		if !ok {
			return fmt.Errorf("a private key is %T, want Ed25519", parsed)
		}
		b.keys = append(b.keys, key)
	case blockGossip:
		b.gossip = append(b.gossip, block.Bytes)
	default:
		return fmt.Errorf("holds an unknown block %q", shortened(block.Type))
	}
	return nil
}

// assemble builds the file's content from its blocks. It recognizes each private key by its public key, so their order doesn't
// matter.
func (b *blocks) assemble() (*holding, error) {
	cluster, err := ParseCluster(b.cas[0].Raw)
	if err != nil {
		return nil, err
	}
	if err := checkGossipKeys(b.gossip); err != nil {
		return nil, err
	}
	h := &holding{leaf: b.leaves[0], cluster: cluster, gossip: b.gossip}
	if err := h.readLeaf(); err != nil {
		return nil, err
	}
	var caKey, voterKey ed25519.PrivateKey
	for _, key := range b.keys {
		switch public := publicOf(key); {
		case public.Equal(h.leaf.PublicKey):
			h.key = key
		case public.Equal(cluster.ca.PublicKey):
			caKey = key
		case public.Equal(cluster.voterKey):
			voterKey = key
		default:
			return nil, fmt.Errorf("the private key of %x matches no certificate in the file", public[:8])
		}
	}
	return h.complete(caKey, voterKey)
}

// readLeaf verifies the certificate's signature and reads its content. It ignores the expiry, because an agent
// with an expired certificate still serves requests.
func (h *holding) readLeaf() (err error) {
	if err := h.leaf.CheckSignatureFrom(h.cluster.ca); err != nil {
		return fmt.Errorf("certificate %q is not signed by the CA of cluster %s: %w", subjectOf(h.leaf), h.cluster.id, err)
	}
	h.peer, err = h.cluster.peer(h.leaf)
	return err
}

// complete checks that exactly the keys for the node's role are there.
func (h *holding) complete(caKey, voterKey ed25519.PrivateKey) (*holding, error) {
	voter := h.peer.Role == Voter
	switch {
	case h.key == nil:
		return nil, fmt.Errorf("the private key of node %s is missing", h.peer.Node)
	case voter && (caKey == nil || voterKey == nil):
		return nil, errors.New("is for a voter, but the CA key or the voter key is missing")
	case !voter && (caKey != nil || voterKey != nil):
		return nil, errors.New("is for an edge, but holds a key that only voters may have")
	case voter:
		authority, err := adopt(h.cluster, caKey, voterKey)
		if err != nil {
			return nil, err
		}
		h.authority = authority
	}
	return h, nil
}

// checkGossipKeys checks a list of keys: at least one, and no duplicates.
func checkGossipKeys(keys [][]byte) error {
	if len(keys) == 0 || len(keys) > maxGossipKeys {
		return fmt.Errorf("gossip keys: have %d, want 1 to %d", len(keys), maxGossipKeys)
	}
	for i, key := range keys {
		if len(key) != gossipKeySize {
			return fmt.Errorf("gossip key %d: has %d bytes, want %d", i+1, len(key), gossipKeySize)
		}
		if slices.ContainsFunc(keys[:i], func(other []byte) bool { return bytes.Equal(key, other) }) {
			return fmt.Errorf("gossip key %d: is a duplicate", i+1)
		}
	}
	return nil
}

// certificate returns the certificate chain for TLS. It includes the CA for peers that only know its
// fingerprint.
func (h *holding) certificate() *tls.Certificate {
	return &tls.Certificate{Certificate: [][]byte{h.leaf.Raw, h.cluster.ca.Raw}, PrivateKey: h.key, Leaf: h.leaf}
}

// with returns a copy of h with a renewed certificate. It returns an error unless the certificate is for the same node, role and
// key.
func (h *holding) with(der []byte) (*holding, error) {
	leaf, err := x509.ParseCertificate(der)
	if err != nil {
		return nil, fmt.Errorf("new certificate: %w", err)
	}
	next := *h
	next.leaf = leaf
	if err := next.readLeaf(); err != nil {
		return nil, fmt.Errorf("new certificate: %w", err)
	}
	if next.peer != h.peer {
		return nil, fmt.Errorf("new certificate: is for %s, want %s", next.peer, h.peer)
	}
	return &next, nil
}
