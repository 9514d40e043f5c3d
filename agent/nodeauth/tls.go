package nodeauth

import (
	"crypto/tls"
	"errors"
	"fmt"
)

// ServerConfig returns the configuration for accepted connections, which may speak any of protocols. A peer with
// a certificate must be a member that is not revoked and may speak the protocol. A peer without a certificate
// may only join.
func (i *Identity) ServerConfig(protocols ...string) *tls.Config {
	return &tls.Config{
		MinVersion:     tls.VersionTLS13,
		NextProtos:     protocols,
		GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return i.now.Load().certificate(), nil },
		ClientAuth:     tls.VerifyClientCertIfGiven,
		ClientCAs:      i.cluster.roots,
		Time:           i.time,
		// A resumed session would outlive a revocation.
		SessionTicketsDisabled: true,
		VerifyConnection: func(state tls.ConnectionState) error {
			_, err := i.check(state)
			return err
		},
	}
}

// ClientConfig returns the configuration for connections to members that speak protocol. If node is not "", any
// other node is rejected.
func (i *Identity) ClientConfig(protocol, node string) *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS13,
		NextProtos: []string{protocol},
		ServerName: i.cluster.name(),
		RootCAs:    i.cluster.roots,
		Time:       i.time,
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			return i.now.Load().certificate(), nil
		},
		VerifyConnection: func(state tls.ConnectionState) error {
			peer, err := i.check(state)
			if err == nil {
				err = expect(peer, node)
			}
			return err
		},
	}
}

// check decides whether to accept a peer. Package tls has already verified its certificate, if it has one.
func (i *Identity) check(state tls.ConnectionState) (Peer, error) {
	if state.NegotiatedProtocol == "" {
		return Peer{}, errors.New("the peer selected no protocol (ALPN)")
	}
	var peer Peer
	if len(state.PeerCertificates) > 0 {
		var err error
		if peer, err = i.cluster.peer(state.PeerCertificates[0]); err != nil {
			return Peer{}, err
		}
	}
	return peer, i.admit(state.NegotiatedProtocol, peer)
}

// admit returns an error if a peer may not speak protocol with this node.
func (i *Identity) admit(protocol string, peer Peer) error {
	if peer.Node != "" && i.denied(peer.Node) {
		return fmt.Errorf("node %s was revoked", peer.Node)
	}
	return maySpeak(protocol, peer)
}

// expect returns an error if peer is not the expected node.
func expect(peer Peer, node string) error {
	if node != "" && peer.Node != node {
		return fmt.Errorf("node %s answered, want node %s", peer.Node, node)
	}
	return nil
}

// APICertificate returns the node's certificate for clients of its API, which verify it with Cluster.APIClient.
func (i *Identity) APICertificate() *tls.Certificate { return i.now.Load().certificate() }

// APIClient returns the configuration for clients of the API of any node. Nodes have certificates for the cluster's name, not
// for their addresses.
func (c *Cluster) APIClient() *tls.Config { return &tls.Config{RootCAs: c.roots, ServerName: c.name()} }
