package api

import (
	"crypto/x509"
	"encoding/pem"
	"errors"
	"time"

	"grapevine/agent/acme"
	"grapevine/agent/nodeauth"
	"grapevine/agent/operation"
	"grapevine/gateway/spec"
)

// This file lists two unrelated kinds of certificates. GET /v1/certificates has those with which the nodes of a cluster authenticate
// each other (Certificate). GET /v1/certs has those that the gateway's HTTPS listeners present to clients (ClientCertificate).

// CertificateList is the response to GET /v1/certificates.
type CertificateList struct {
	Certificates []Certificate `json:"certificates" doc:"the certificates of the cluster's CA and of the node; empty without TLS"`
}

// Certificate describes the certificate of a node, or of the certificate authority (CA) of the node's cluster.
type Certificate struct {
	Kind        string    `json:"kind" doc:"ca or node"`
	Cluster     string    `json:"cluster" doc:"the id of the cluster"`
	Node        string    `json:"node,omitempty" doc:"the id of the node"`
	Role        string    `json:"role,omitempty" doc:"what the node may be: voter or edge"`
	Subject     string    `json:"subject" doc:"the subject that it is issued to"`
	Names       []string  `json:"names" doc:"the DNS names that it is for"`
	Serial      string    `json:"serial" doc:"its serial number, in hexadecimal digits"`
	NotBefore   time.Time `json:"notBefore" doc:"when it becomes valid"`
	NotAfter    time.Time `json:"notAfter" doc:"when it expires"`
	Fingerprint string    `json:"fingerprint" doc:"its SHA-256, in hexadecimal digits"`
	Key         string    `json:"key" doc:"its public key (Ed25519), in hexadecimal digits"`
	VoterKey    string    `json:"voterKey,omitempty" doc:"of a CA: the public key that verifies the signatures of the voters"`
	PEM         string    `json:"pem" doc:"the certificate itself"`
}

// blockCertificate is the type of a PEM block that contains a certificate.
const blockCertificate = "CERTIFICATE"

// ReadCertificates parses the certificates of nodes and of clusters' CAs in a PEM file, and ignores other blocks. It returns the valid
// certificates together with an error for the invalid ones. A file without any certificate is an error.
func ReadCertificates(data []byte) ([]Certificate, error) {
	var list []Certificate
	var problems []error
	for block, rest := pem.Decode(data); block != nil; block, rest = pem.Decode(rest) {
		if block.Type != blockCertificate {
			continue
		}
		c, err := readCertificate(block)
		if err != nil {
			problems = append(problems, err)
			continue
		}
		list = append(list, c)
	}
	if list == nil && problems == nil {
		return nil, errors.New("holds no certificate in PEM form")
	}
	return list, errors.Join(problems...)
}

func readCertificate(block *pem.Block) (Certificate, error) {
	facts, err := nodeauth.Inspect(block.Bytes)
	if err != nil {
		return Certificate{}, err
	}
	cert, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return Certificate{}, err
	}
	return Certificate{
		Kind: facts.Kind, Cluster: facts.Cluster, Node: facts.Node, Role: string(facts.Role),
		Subject: cert.Subject.String(), Names: orEmpty(facts.Names), Serial: cert.SerialNumber.Text(16),
		NotBefore: facts.NotBefore, NotAfter: facts.NotAfter,
		Fingerprint: facts.Fingerprint, Key: facts.Key, VoterKey: facts.VoterKey,
		PEM: string(pem.EncodeToMemory(&pem.Block{Type: blockCertificate, Bytes: block.Bytes})),
	}, nil
}

func (a *API) certificates(c *operation.Call) error {
	certificates, err := a.Cluster.Certificates()
	return c.Result(CertificateList{Certificates: orEmpty(certificates)}, err)
}

// ClientCertificateList is the response to GET /v1/certs.
type ClientCertificateList struct {
	Certificates []ClientCertificate `json:"certificates" doc:"the certificates of the HTTPS listeners, in order of precedence: from keys, from files, from ACME"`
	Hosts        []acme.HostStatus   `json:"hosts,omitempty" doc:"the hosts for which gateway/config/acme requests certificates, by name"`
}

// ClientCertificate describes a server certificate that the gateway presents to its clients. It is not a certificate of a client.
type ClientCertificate struct {
	Name        string    `json:"name" doc:"its name"`
	Source      string    `json:"source" doc:"the key or the file that it comes from"`
	Layer       string    `json:"layer" doc:"key, file or acme"`
	Hosts       []string  `json:"hosts" doc:"the host names and IP addresses that it is for"`
	Default     bool      `json:"default" doc:"clients get it if no certificate matches the host that they request"`
	Issuer      string    `json:"issuer" doc:"the authority that issued it"`
	NotBefore   time.Time `json:"notBefore" doc:"when it becomes valid"`
	NotAfter    time.Time `json:"notAfter" doc:"when it expires"`
	Fingerprint string    `json:"fingerprint" doc:"its SHA-256, in hexadecimal digits"`
}

func (a *API) clientCertificates(c *operation.Call) error {
	list := []ClientCertificate{}
	for _, s := range a.Gateway.Certificates().List() {
		list = append(list, ClientCertificate{
			Name: s.Name, Source: s.Source, Layer: s.Layer.String(), Hosts: s.Hosts, Default: s.Default,
			Issuer: s.Issuer, NotBefore: s.NotBefore, NotAfter: s.NotAfter, Fingerprint: s.Fingerprint,
		})
	}
	return c.OK(ClientCertificateList{Certificates: list, Hosts: a.ACME.Hosts()})
}

// certificateHost responds with the state of the ACME certificate for the host in the request's path.
func (a *API) certificateHost(c *operation.Call) error {
	var host spec.Host
	if err := host.UnmarshalText([]byte(c.Rest)); err != nil {
		return operation.CodeNotFound.Errorf("host %.300q: %v", c.Rest, err)
	}
	status, found := a.ACME.Host(string(host))
	if !found {
		return operation.CodeNotFound.Errorf("host %q: gateway/config/acme requests no certificate for it; GET /v1/certs lists the hosts", host)
	}
	return c.OK(status)
}
