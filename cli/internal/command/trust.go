package command

import (
	"bytes"
	"cmp"
	"crypto/tls"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"

	urfave "github.com/urfave/cli/v2"

	"grapevine/agent/nodeauth"
	"grapevine/gateway/certs"
	"grapevine/internal/base/userinput"
)

// TLSSetting returns the configuration that results from the flags for TLS, or nil if none is set.
func TLSSetting(flags *urfave.Context) (*tls.Config, error) {
	config, err := trust(flags.String("ca-file"))
	cert, key := flags.String("cert-file"), flags.String("key-file")
	if err != nil || cert+key == "" {
		return config, err
	}
	config = cmp.Or(config, new(tls.Config))
	return config, identify(config, cert, key)
}

// trust returns settings that trust the certificate authorities in a file instead of the system's. If name is empty,
// it returns nil. If the file contains the authority of a Grapevine cluster, the client accepts every node of
// that cluster, because the certificates of nodes contain no addresses.
func trust(name string) (*tls.Config, error) {
	if name == "" {
		return nil, nil
	}
	data, err := userinput.ReadFile(name, userinput.Credential)
	if err != nil {
		return nil, UsageError("--ca-file: %v", err)
	}
	if block, _ := pem.Decode(data); block != nil {
		if cluster, err := nodeauth.ParseCluster(block.Bytes); err == nil {
			return cluster.APIClient(), nil
		}
	}
	roots, err := certs.Roots(data)
	if err != nil {
		return nil, UsageError("--ca-file %q: %v", name, err)
	}
	return &tls.Config{RootCAs: roots}, nil
}

// identify makes the client authenticate with the certificate in a file. If key is empty, the file also contains the
// private key.
func identify(config *tls.Config, cert, key string) error {
	if cert == "" {
		return UsageError("--key-file %q: needs --cert-file", key)
	}
	data, err := userinput.ReadFile(cert, userinput.Credential)
	private := data
	if err == nil && key != "" {
		private, err = userinput.ReadFile(key, userinput.Credential)
	}
	var pair tls.Certificate
	if err == nil {
		pair, err = tls.X509KeyPair(data, private)
	}
	if err != nil && key == "" && bytes.Contains(data, []byte("-----BEGIN CERTIFICATE-----")) && !bytes.Contains(data, []byte("PRIVATE KEY-----")) {
		return UsageError("--cert-file %q: contains no private key, and --key-file is missing", cert)
	}
	if err != nil && key != "" {
		return UsageError("--cert-file %q and --key-file %q: %v", cert, key, err)
	}
	if err != nil {
		return UsageError("--cert-file %q: %v", cert, err)
	}
	config.Certificates = []tls.Certificate{pair}
	return nil
}

// authorityAdvice is the advice for the case that a node's certificate can't be verified.
const authorityAdvice = "--ca-file FILE with the output of agent tls ca --pem, from a node of the cluster"

// handshakeFailure describes why there is no TLS connection to the agent. It returns false if err has another cause.
func (c *Client) handshakeFailure(f *Failure, err error) bool {
	host := strings.TrimPrefix(c.AgentAddress.Base, "https://")
	remote, _ := errors.AsType[*net.OpError](err)
	_, untrusted := errors.AsType[*tls.CertificateVerificationError](err)
	switch {
	case errors.Is(err, http.ErrSchemeMismatch):
		f.Problem, f.Next = c.AgentAddress.String()+": this address does not use TLS: it is not the API's port, or a token would be sent to it unencrypted", "--addr http://"+host
	case untrusted && c.caFile == "":
		f.Problem, f.Next = fmt.Sprintf("%s: the node's certificate can't be verified without --ca-file: %v", c.AgentAddress, RootCause(err)), authorityAdvice
	case untrusted:
		f.Problem, f.Next = fmt.Sprintf("%s: the authority in --ca-file %s has not issued the node's certificate: %v", c.AgentAddress, c.caFile, RootCause(err)), authorityAdvice
	case remote != nil && remote.Op == "remote error":
		f.Problem = fmt.Sprintf("%s: the node refuses the connection: %v", c.AgentAddress, RootCause(err))
		f.Next = "--cert-file with a certificate from an authority in the node's --admin-client-ca"
	default:
		return false
	}
	return true
}

// plainToTLS returns the failure for the response of a TLS listener to a request without TLS, or nil for other responses.
func plainToTLS(response *http.Response, body []byte) error {
	host := response.Request.URL.Host
	if response.StatusCode != http.StatusBadRequest || !strings.Contains(string(body), "HTTP request to an HTTPS server") { // from net/http
		return nil
	}
	return Fail(ExitUnreachable, "http://%s: this address uses TLS", host).Try("--addr https://" + host)
}
