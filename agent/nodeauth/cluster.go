package nodeauth

import (
	"crypto/ed25519"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"

	"grapevine/kv"
)

// ClusterID identifies a cluster. It is random.
type ClusterID [16]byte

// String returns 32 hexadecimal digits.
func (c ClusterID) String() string { return hex.EncodeToString(c[:]) }

// Fingerprint is the SHA-256 of a certificate.
type Fingerprint [sha256.Size]byte

// String returns 64 hexadecimal digits.
func (f Fingerprint) String() string { return hex.EncodeToString(f[:]) }

// Extensions of our certificates. Their object identifiers are below 2.25, where random numbers may be used
// without registration (ITU-T X.667); these are as long as crypto/x509 can read. The extensions are not
// critical, so that other tools accept the certificates.
var (
	clusterExtension = asn1.ObjectIdentifier{2, 25, 193415726} // of the CA: clusterValue
	roleExtension    = asn1.ObjectIdentifier{2, 25, 193415727} // of a node: the role's name, a string
)

// clusterValue is the content of the CA's extension, as a SEQUENCE.
type clusterValue struct {
	ID       []byte // 16 bytes
	VoterKey []byte // 32 bytes, Ed25519
}

// nameSuffix is the end of every DNS name in our certificates. The domain .internal is reserved for private use
// (ICANN, 2024).
const nameSuffix = ".grapevine.internal"

// Cluster is a cluster's CA certificate and its content. All nodes have it. It is immutable.
type Cluster struct {
	ca       *x509.Certificate
	id       ClusterID
	voterKey ed25519.PublicKey
	roots    *x509.CertPool
}

// ParseCluster parses the certificate of a cluster's CA.
func ParseCluster(der []byte) (*Cluster, error) {
	ca, err := x509.ParseCertificate(der)
	if err != nil {
		return nil, fmt.Errorf("cluster CA: %w", err)
	}
	c := &Cluster{ca: ca, roots: x509.NewCertPool()}
	if err := c.read(); err != nil {
		return nil, fmt.Errorf("cluster CA %q: %w", subjectOf(ca), err)
	}
	if err := ca.CheckSignatureFrom(ca); err != nil {
		return nil, fmt.Errorf("cluster CA %q: is not self-signed: %w", subjectOf(ca), err)
	}
	c.roots.AddCert(ca)
	return c, nil
}

func (c *Cluster) read() error {
	if _, ok := c.ca.PublicKey.(ed25519.PublicKey); !ok || !c.ca.IsCA {
		return errors.New("is not the certificate of a CA with an Ed25519 key")
	}
	var value clusterValue
	if err := extension(c.ca, clusterExtension, &value); err != nil {
		return fmt.Errorf("cluster extension: %w", err)
	}
	if len(value.ID) != len(c.id) || len(value.VoterKey) != ed25519.PublicKeySize {
		return fmt.Errorf("has a cluster id of %d bytes and a voter key of %d, want %d and %d",
			len(value.ID), len(value.VoterKey), len(c.id), ed25519.PublicKeySize)
	}
	c.id, c.voterKey = ClusterID(value.ID), value.VoterKey
	return nil
}

func extension(cert *x509.Certificate, id asn1.ObjectIdentifier, value any) error {
	for _, e := range cert.Extensions {
		if !e.Id.Equal(id) {
			continue
		}
		rest, err := asn1.Unmarshal(e.Value, value)
		if err == nil && len(rest) > 0 {
			err = errors.New("has bytes after its end")
		}
		if err != nil {
			return fmt.Errorf("extension %s: %w", id, err)
		}
		return nil
	}
	return fmt.Errorf("extension %s is missing", id)
}

func newExtension(id asn1.ObjectIdentifier, value any) (pkix.Extension, error) {
	data, err := asn1.Marshal(value)
	return pkix.Extension{Id: id, Value: data}, err
}

// ID returns the cluster's id.
func (c *Cluster) ID() ClusterID { return c.id }

// Fingerprint returns the SHA-256 of the CA's certificate. It authenticates the cluster.
func (c *Cluster) Fingerprint() Fingerprint { return sha256.Sum256(c.ca.Raw) }

// name returns the DNS name that all nodes of the cluster share.
func (c *Cluster) name() string { return c.id.String() + nameSuffix }

func (c *Cluster) nodeName(node string) string { return node + "." + c.name() }

// peer returns the node id, role and key in a node's certificate. It verifies no signature.
func (c *Cluster) peer(cert *x509.Certificate) (Peer, error) {
	key, ok := cert.PublicKey.(ed25519.PublicKey)
	if !ok {
		return Peer{}, fmt.Errorf("certificate %q: its key is not an Ed25519 key", subjectOf(cert))
	}
	var role string
	if err := extension(cert, roleExtension, &role); err != nil {
		return Peer{}, fmt.Errorf("certificate %q: role: %w", subjectOf(cert), err)
	}
	peer := Peer{Role: Role(role), Key: PublicKey(key)}
	if _, err := ParseRole(role); err != nil {
		return Peer{}, fmt.Errorf("certificate %q: %w", subjectOf(cert), err)
	}
	for _, name := range cert.DNSNames {
		node, ours := strings.CutSuffix(name, "."+c.name())
		if ours && CheckNodeID(node) == nil {
			peer.Node = node
			return peer, nil
		}
	}
	return Peer{}, fmt.Errorf("certificate %q: does not name a node of cluster %s", subjectOf(cert), c.id)
}

// Verify checks that a voter of this cluster signed the head.
func (c *Cluster) Verify(head kv.Head) error {
	if head.Signature == [ed25519.SignatureSize]byte{} {
		return fmt.Errorf("head %s (hash %x): has no signature", head.Rev, head.Hash[:8])
	}
	if !ed25519.Verify(c.voterKey, head.SigningBytes(), head.Signature[:]) {
		return fmt.Errorf("head %s (hash %x): its signature is not by the voter key %x of cluster %s",
			head.Rev, head.Hash[:8], c.voterKey[:8], c.id)
	}
	return nil
}

// subjectOf names a certificate in an error.
func subjectOf(cert *x509.Certificate) string { return shortened(cert.Subject.CommonName) }
