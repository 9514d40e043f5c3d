package nodeauth

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/base64"
	"encoding/binary"
	"io"
	"net/http"
	"testing"
)

// Forge returns an identity that claims to belong to the victim's cluster and presents its CA, but has a certificate
// from another CA.
func Forge(t testing.TB, forger, victim *Identity) *Identity {
	t.Helper()
	ca := *victim.cluster.ca
	ca.PublicKey = forger.cluster.ca.PublicKey
	pretended := &Authority{cluster: &Cluster{ca: &ca, id: victim.cluster.id}, caKey: forger.authority.caKey}
	der, err := pretended.issue(forger.self.Node, Voter, forger.key.Public().(ed25519.PublicKey), forger.time())
	if err != nil {
		t.Fatal(err)
	}
	h := *forger.now.Load()
	h.cluster = victim.cluster
	if h.leaf, err = x509.ParseCertificate(der); err != nil {
		t.Fatal(err)
	}
	forged := &Identity{cluster: victim.cluster, key: h.key, self: h.peer}
	forged.now.Store(&h)
	return forged
}

// NewRequest returns a certificate request with a new key.
func NewRequest(t testing.TB, node string) []byte {
	t.Helper()
	_, key, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	request, err := newRequest(node, key)
	if err != nil {
		t.Fatal(err)
	}
	return request
}

// PlainEdge returns an identity of an edge in the voter's cluster. It has no valid certificate, so it only works
// without TLS.
func PlainEdge(voter *Identity, node string) *Identity {
	edge := &Identity{options: voter.options, cluster: voter.cluster, self: Peer{Node: node, Role: Edge}}
	edge.now.Store(voter.now.Load())
	return edge
}

// Recode decodes an identity file and encodes it again.
func Recode(data []byte) (Peer, []byte, error) {
	h, err := decode(data)
	if err != nil {
		return Peer{}, nil, err
	}
	again, err := h.encode()
	return h.peer, again, err
}

// Leaf returns the node's certificate in DER.
func Leaf(id *Identity) []byte { return id.now.Load().leaf.Raw }

// ReadResponse reads the response of a seed.
func ReadResponse(r io.Reader) ([]byte, error) {
	request, err := http.NewRequest(http.MethodPost, "http://cluster"+JoinPath, nil)
	if err != nil {
		return nil, err
	}
	return readAnswer(r, request)
}

// ParseLines parses a line as the client and as the server.
func ParseLines(line string) {
	parseGreeting(line)
	parseAnswer(line)
}

// EncodeTokenBody returns a token with any content but a valid length and checksum.
func EncodeTokenBody(front, seeds []byte) string {
	body := make([]byte, 9+16+32+16)
	copy(body, front)
	data := binary.BigEndian.AppendUint16(nil, uint16(len(body)+len(seeds)+4))
	data = append(append(data, body...), seeds...)
	data = binary.BigEndian.AppendUint32(data, tokenSum(data))
	return TokenPrefix + base64.RawURLEncoding.EncodeToString(data)
}

// Provision returns the identity file that a new node would have after joining. i must be a voter.
func (i *Identity) Provision(node string, role Role) ([]byte, error) {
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

// Certificate returns the CA's certificate in DER. The bytes must not be modified.
func (c *Cluster) Certificate() []byte { return c.ca.Raw }
