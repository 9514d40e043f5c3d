package nodeauth

import (
	"crypto/ed25519"
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"encoding/pem"
	"fmt"
	"strings"
	"time"
)

// Certificate is the content of a certificate.
type Certificate struct {
	Kind        string    `json:"kind"` // "ca" or "node"
	Cluster     string    `json:"cluster"`
	Node        string    `json:"node,omitempty"`
	Role        Role      `json:"role,omitempty"`
	Fingerprint string    `json:"fingerprint"` // SHA-256
	Key         string    `json:"key"`         // the public key, 64 hexadecimal digits
	VoterKey    string    `json:"voterKey,omitempty"`
	NotBefore   time.Time `json:"notBefore"`
	NotAfter    time.Time `json:"notAfter"`
	Names       []string  `json:"names,omitempty"`
}

// Inspect parses a cluster's certificate in DER. It verifies only the self-signature of a CA.
func Inspect(der []byte) (Certificate, error) {
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		return Certificate{}, fmt.Errorf("certificate: %w", err)
	}
	key, ok := cert.PublicKey.(ed25519.PublicKey)
	if !ok {
		return Certificate{}, fmt.Errorf("certificate %q: is not the certificate of a node or a cluster's CA: its key is %s, not Ed25519", subjectOf(cert), cert.PublicKeyAlgorithm)
	}
	fingerprint := Fingerprint(sha256.Sum256(der))
	c := Certificate{
		Fingerprint: fingerprint.String(), Key: hex.EncodeToString(key),
		NotBefore: cert.NotBefore, NotAfter: cert.NotAfter, Names: cert.DNSNames,
	}
	if cert.IsCA {
		return c.ofCA(der)
	}
	return c.ofNode(cert)
}

func (c Certificate) ofCA(der []byte) (Certificate, error) {
	cluster, err := ParseCluster(der)
	if err != nil {
		return Certificate{}, err
	}
	c.Kind, c.Cluster, c.VoterKey = "ca", cluster.id.String(), hex.EncodeToString(cluster.voterKey)
	return c, nil
}

// ofNode reads the cluster id from the certificate's DNS names.
func (c Certificate) ofNode(cert *x509.Certificate) (Certificate, error) {
	for _, name := range cert.DNSNames {
		var cluster Cluster
		digits := strings.TrimSuffix(name, nameSuffix)
		if cluster.id.UnmarshalText([]byte(digits)) != nil || digits == name {
			continue
		}
		peer, err := cluster.peer(cert)
		if err != nil {
			return Certificate{}, err
		}
		c.Kind, c.Cluster, c.Node, c.Role = "node", cluster.id.String(), peer.Node, peer.Role
		return c, nil
	}
	return Certificate{}, fmt.Errorf("certificate %q: is not the certificate of a node: it does not name a cluster", subjectOf(cert))
}

// CertificatePEM returns the certificate of the cluster's CA, for other programs.
func (c *Cluster) CertificatePEM() []byte {
	return pem.EncodeToMemory(&pem.Block{Type: blockCertificate, Bytes: c.ca.Raw})
}

// CertificatePEM returns this node's certificate.
func (i *Identity) CertificatePEM() []byte {
	return pem.EncodeToMemory(&pem.Block{Type: blockCertificate, Bytes: i.now.Load().leaf.Raw})
}
