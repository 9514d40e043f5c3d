package nodeauth

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"time"
)

const (
	certificateLife = 365 * 24 * time.Hour
	// backdate is how long before its issue a certificate is valid, for nodes whose clocks are slow.
	backdate = time.Hour
)

// The CA's certificate never expires, because nothing can renew it. 9999-12-31 means no expiry (RFC 5280
// §4.1.2.5). The start is before any clock's time.
var (
	caStart = time.Unix(0, 0).UTC()
	caEnd   = time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC)
)

// Authority holds the keys that only voters have: the CA's key and the voter key. It is immutable.
type Authority struct {
	cluster         *Cluster
	caKey, voterKey ed25519.PrivateKey
}

func newAuthority() (*Authority, error) {
	var id ClusterID
	rand.Read(id[:])
	voterPublic, voterKey, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		return nil, err
	}
	caPublic, caKey, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		return nil, err
	}
	der, err := newCA(id, voterPublic, caPublic, caKey)
	if err != nil {
		return nil, fmt.Errorf("cluster CA: %w", err)
	}
	cluster, err := ParseCluster(der)
	if err != nil {
		return nil, err
	}
	return &Authority{cluster, caKey, voterKey}, nil
}

func newCA(id ClusterID, voterKey, public ed25519.PublicKey, key ed25519.PrivateKey) ([]byte, error) {
	which, err := newExtension(clusterExtension, clusterValue{id[:], voterKey})
	if err != nil {
		return nil, err
	}
	template := &x509.Certificate{
		Subject:               pkix.Name{CommonName: "Grapevine cluster " + id.String()},
		NotBefore:             caStart,
		NotAfter:              caEnd,
		KeyUsage:              x509.KeyUsageCertSign,
		IsCA:                  true,
		MaxPathLenZero:        true, // it signs only nodes, no other CAs
		BasicConstraintsValid: true,
		ExtraExtensions:       []pkix.Extension{which},
	}
	return x509.CreateCertificate(rand.Reader, template, template, public, key)
}

// adopt returns an Authority with keys received from a voter.
func adopt(cluster *Cluster, caKey, voterKey ed25519.PrivateKey) (*Authority, error) {
	if !cluster.ca.PublicKey.(ed25519.PublicKey).Equal(caKey.Public()) {
		return nil, fmt.Errorf("cluster %s: the CA key does not belong to the CA's certificate", cluster.id)
	}
	if !cluster.voterKey.Equal(voterKey.Public()) {
		return nil, fmt.Errorf("cluster %s: the voter key does not match the CA's certificate", cluster.id)
	}
	return &Authority{cluster, caKey, voterKey}, nil
}

// Sign signs the result of Head.SigningBytes. All nodes can verify the signature.
func (a *Authority) Sign(head []byte) [ed25519.SignatureSize]byte {
	return [ed25519.SignatureSize]byte(ed25519.Sign(a.voterKey, head))
}

// issue returns a certificate for a node, valid for a year.
func (a *Authority) issue(node string, role Role, key ed25519.PublicKey, now time.Time) ([]byte, error) {
	if err := CheckNodeID(node); err != nil {
		return nil, err
	}
	roleValue, err := newExtension(roleExtension, string(role))
	if err != nil {
		return nil, err
	}
	der, err := x509.CreateCertificate(rand.Reader, &x509.Certificate{
		Subject:               pkix.Name{CommonName: node},
		DNSNames:              []string{a.cluster.nodeName(node), a.cluster.name()},
		NotBefore:             now.Add(-backdate),
		NotAfter:              now.Add(certificateLife),
		KeyUsage:              x509.KeyUsageDigitalSignature,
		ExtKeyUsage:           []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
		BasicConstraintsValid: true,
		ExtraExtensions:       []pkix.Extension{roleValue},
	}, a.cluster.ca, key, a.caKey)
	if err != nil {
		return nil, fmt.Errorf("certificate of node %s: %w", node, err)
	}
	return der, nil
}

func newRequest(node string, key ed25519.PrivateKey) ([]byte, error) {
	return x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{Subject: pkix.Name{CommonName: node}}, key)
}

// requestKey returns the public key in a certificate request (PKCS #10).
func requestKey(der []byte) (ed25519.PublicKey, error) {
	request, err := x509.ParseCertificateRequest(der)
	if err != nil {
		return nil, fmt.Errorf("certificate request: %w", err)
	}
	key, ok := request.PublicKey.(ed25519.PublicKey)
	if !ok {
		return nil, fmt.Errorf("certificate request: its key is %s, want Ed25519", request.PublicKeyAlgorithm)
	}
	if err := request.CheckSignature(); err != nil {
		return nil, fmt.Errorf("certificate request: %w", err)
	}
	return key, nil
}
