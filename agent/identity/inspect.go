package identity

import (
	"crypto/ed25519"
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"encoding/pem"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"grapevine/internal/base/xslices"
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

// InspectPEM parses all certificates of a PEM file, such as an identity file, and ignores its other content.
func InspectPEM(data []byte) ([]Certificate, error) {
	var list []Certificate
	var problems []error
	for block, rest := pem.Decode(data); block != nil; block, rest = pem.Decode(rest) {
		if block.Type != blockCertificate {
			continue
		}
		c, err := Inspect(block.Bytes)
		if err != nil {
			problems = append(problems, err)
			continue
		}
		list = append(list, c)
	}
	if len(list) == 0 && problems == nil {
		problems = append(problems, errors.New("holds no certificate in PEM form"))
	}
	return list, errors.Join(problems...)
}

// CertificatePEM returns the certificate of the cluster's CA, for other programs.
func (c *Cluster) CertificatePEM() []byte {
	return pem.EncodeToMemory(&pem.Block{Type: blockCertificate, Bytes: c.ca.Raw})
}

// Certificate returns the content of this node's certificate.
func (i *Identity) Certificate() Certificate {
	c, err := Inspect(i.now.Load().leaf.Raw)
	if err != nil {
		panic(err) // it has been parsed successfully before
	}
	return c
}

// CertificatePEM returns this node's certificate.
func (i *Identity) CertificatePEM() []byte {
	return pem.EncodeToMemory(&pem.Block{Type: blockCertificate, Bytes: i.now.Load().leaf.Raw})
}

// Provision returns the identity file of a new node, for a node that can't join by itself. The node starts as a
// member. The file must be kept as secret as the node's own keys, and for a voter as secret as the cluster's.
func (i *Identity) Provision(node string, role Role) ([]byte, error) {
	if i.authority == nil {
		return nil, fmt.Errorf("identity of node %s: node %s is an edge, and only a voter can create an identity", shortened(node), i.self.Node)
	}
	if _, err := ParseRole(string(role)); err != nil {
		return nil, err
	}
	o := Options{Node: node}
	key, err := newKey()
	if err != nil {
		return nil, err
	}
	der, err := i.authority.issue(node, role, publicOf(key), i.time())
	if err != nil {
		return nil, err
	}
	a := admission{cluster: i.cluster, certificate: der, gossip: i.GossipKeys()}
	if role == Voter {
		a.caKey, a.voterKey = i.authority.caKey, i.authority.voterKey
	}
	made, err := o.take(key, Peer{node, role, PublicKey(publicOf(key))}, a)
	if err != nil {
		return nil, err
	}
	return made.now.Load().encode()
}

// TokenInfo describes a token without its secret.
type TokenInfo struct {
	ID      string     `json:"id"`
	Role    Role       `json:"role"`
	State   TokenState `json:"state"`
	Expires time.Time  `json:"expires"`
	// Only from a token's string:
	Cluster string   `json:"cluster,omitempty"`
	CA      string   `json:"ca,omitempty"`
	Seeds   []string `json:"seeds,omitempty"`
	// Only from a record:
	Created  time.Time `json:"created,omitzero"`
	Uses     int       `json:"uses,omitempty"`     // 0: any number
	UsesLeft int       `json:"usesLeft,omitempty"` // of Uses
	UsedBy   []string  `json:"usedBy,omitempty"`   // nodes, in order
}

// Info returns the content of the token's string. Only the cluster knows whether the token still exists.
func (t Token) Info(now time.Time) TokenInfo {
	return TokenInfo{
		ID: t.ID(), Role: t.Role, Expires: t.Expires, State: TokenRecord{Expires: t.Expires}.State(now),
		Cluster: t.Cluster.String(), CA: t.CA.String(), Seeds: t.Seeds,
	}
}

// Info returns the content of the record.
func (r TokenRecord) Info(now time.Time) TokenInfo {
	info := TokenInfo{
		ID: r.ID, Role: r.Role, State: r.State(now), Expires: r.Expires, Created: r.Created,
		Uses: r.Uses, UsedBy: slices.Sorted(maps.Keys(r.UsedBy)),
	}
	if r.Uses > 0 {
		info.UsesLeft = r.Uses - len(r.UsedBy)
	}
	return info
}

// ListTokens decodes records by their ids, newest first. It returns the readable ones together with the errors
// of the others.
func ListTokens(records map[string][]byte, now time.Time) ([]TokenInfo, error) {
	var list []TokenInfo
	var problems []error
	for id, value := range xslices.ByKey(records) {
		record, err := DecodeTokenRecord(id, value)
		if err != nil {
			problems = append(problems, err)
			continue
		}
		list = append(list, record.Info(now))
	}
	slices.SortStableFunc(list, func(a, b TokenInfo) int { return b.Created.Compare(a.Created) })
	return list, errors.Join(problems...)
}
