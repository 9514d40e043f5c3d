package agent

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"

	"grapevine/agent/operation"
	"grapevine/gateway/analysis"
	"grapevine/gateway/certs"
	"grapevine/internal/base/userinput"
)

// remote reports whether other hosts can reach the API. If they can, the API uses TLS and every request needs a
// token or a client certificate.
func (s settings) remote() bool { return !isLocal(s.admin.value) }

// secureAPI adds TLS to the API's listener if other hosts can reach it.
func (a *Agent) secureAPI() error {
	if !a.settings.remote() {
		return nil
	}
	config, err := a.apiTLS()
	if err != nil {
		return err
	}
	a.listeners.admin = tls.NewListener(a.listeners.admin, config)
	return nil
}

// apiTLS reads the API's certificate and the authorities of its clients.
func (a *Agent) apiTLS() (*tls.Config, error) {
	clients, err := a.clientAuthorities()
	if err != nil {
		return nil, err
	}
	if location := a.config.AdminCertificate; location.Cert != "" {
		store := certs.NewStore()
		a.apiCertificates = certs.NewWatcher(store, a.logger)
		use, rejected := a.apiCertificates.Prepare([]certs.Location{location})
		if problems := rejected[0]; problems != nil {
			return nil, exit(exitInvalid, fmt.Errorf("--admin-cert: %s", problems[0]))
		}
		use()
		store.Configure(certs.Settings{ClientCAs: clients})
		return store.Config(), nil
	}
	config := &tls.Config{GetCertificate: a.apiCertificate, NextProtos: []string{"http/1.1"}}
	if clients != nil {
		config.ClientCAs, config.ClientAuth = clients, tls.VerifyClientCertIfGiven
	}
	return config, nil
}

// clientAuthorities returns the authorities of API clients, or nil if clients can't use certificates.
func (a *Agent) clientAuthorities() (*x509.CertPool, error) {
	file := a.settings.clientCA
	if file.value == "" {
		return nil, nil
	}
	data, err := userinput.ReadFile(file.value, userinput.Credential)
	if err != nil {
		return nil, exit(exitInvalid, file.refuse(userinput.WithoutPath(err).Error()))
	}
	authorities, err := certs.Roots(data)
	if err != nil {
		return nil, exit(exitInvalid, file.refuse(err.Error()))
	}
	if analysis.HasRevocationList(data) {
		a.logger.Warn("the revocation list in --admin-client-ca is ignored: to shut a client out, replace the authority", "file", file.value)
	}
	return authorities, nil
}

// apiCertificate returns the certificate that the node has from the cluster's CA.
func (a *Agent) apiCertificate(*tls.ClientHelloInfo) (*tls.Certificate, error) {
	if a.cluster == nil {
		return nil, errors.New("the node has no certificate, because it is in no cluster")
	}
	return a.cluster.APICertificate()
}

// adminListener returns the kind of the API's TCP listener, which determines the checks of its requests.
func (a *Agent) adminListener() operation.ListenerKind {
	if a.settings.remote() {
		return operation.Remote
	}
	return operation.TCP
}
