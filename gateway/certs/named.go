package certs

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"slices"
	"strings"
)

// defaultListener is the name under which Listen and Config find their ListenerSettings.
const defaultListener = "https"

// ListenerSettings replace the Settings of a Store for one listener.
type ListenerSettings struct {
	Settings
	// Hosts replace them for the names that clients send in the handshake, see ForHost.
	Hosts map[string]Settings
}

// ConfigureListeners replaces the settings for new connections of the listeners that ListenAs returns, by name. The settings
// of the name https apply to Listen and Config.
func (s *Store) ConfigureListeners(byName map[string]ListenerSettings) {
	all := map[string]listenerConfigs{}
	for name, l := range byName {
		own := listenerConfigs{s.newNamedConfigs(name, l.Settings), map[string]configs{}}
		for host, settings := range l.Hosts {
			own.hosts[host] = s.newNamedConfigs(name, settings)
		}
		all[name] = own
	}
	s.named.Store(&all)
}

type listenerConfigs struct {
	configs
	hosts map[string]configs
}

// newNamedConfigs returns configurations that use the store's current certificates and ticket keys. So a client can
// present a ticket of another listener or host. crypto/tls resumes it only if the client's certificate is valid here.
func (s *Store) newNamedConfigs(listener string, settings Settings) configs {
	return newConfigs(settings, &tls.Config{
		GetCertificate: func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
			return s.table.Load().certificate(listener, hello)
		},
		WrapSession:   s.config.EncryptTicket,
		UnwrapSession: s.config.DecryptTicket,
	})
}

var errNoListener = errors.New("the listener was removed")

// configsOf returns the configurations for a client of a listener.
func (s *Store) configsOf(listener, serverName string) (configs, error) {
	if all := s.named.Load(); all != nil {
		if own, has := (*all)[listener]; has {
			if c, has := ForHost(own.hosts, []byte(strings.ToLower(serverName))); has {
				return c, nil
			}
			return own.configs, nil
		}
	}
	if listener != defaultListener {
		return configs{}, errNoListener
	}
	return s.table.Load().configs, nil
}

// Distrusts reports whether a listener's authorities have changed since the handshake, so that they no longer include
// the authority of the client's verified certificate.
func (s *Store) Distrusts(listener string, state *tls.ConnectionState) bool {
	if len(state.VerifiedChains) == 0 {
		return false
	}
	c, err := s.configsOf(listener, state.ServerName)
	if err != nil || c.config.ClientCAs == nil {
		return false
	}
	options := x509.VerifyOptions{Roots: c.config.ClientCAs, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}}
	for _, chain := range state.VerifiedChains {
		for _, cert := range slices.Backward(chain) { // a root that is still in the pool needs no check of a signature
			if _, err := cert.Verify(options); err == nil {
				return false
			}
		}
	}
	return true
}

// ForHost returns the entry for a host in lower case, or else the entry of its longest wildcard. The key of *.example.com is
// .example.com.
func ForHost[T any](entries map[string]T, host []byte) (entry T, found bool) {
	entry, found = entries[string(host)]
	for i := 1; !found && i < len(host); i++ {
		if host[i] == '.' {
			entry, found = entries[string(host[i:])]
		}
	}
	return entry, found
}

// ListenAs is like Listen for a listener of ConfigureListeners. Handshakes fail while it has no settings.
func (s *Store) ListenAs(name string, l net.Listener) net.Listener {
	return &listener{l, s, s.newConfig(name, false), s.newConfig(name, true)}
}

// AskClients makes the handshakes for some hosts ask for a certificate of these authorities, without verifying it. The
// keys are hosts in the form that ForHost expects. It has no effect where the settings have ClientCAs.
func (s *Store) AskClients(hosts map[string]*x509.CertPool) { s.asked.Store(&hosts) }

// asking applies AskClients to the configuration for a client.
func (s *Store) asking(c *tls.Config, hello *tls.ClientHelloInfo) *tls.Config {
	hosts := s.asked.Load()
	if hosts == nil || c.ClientCAs != nil {
		return c
	}
	authorities, asks := ForHost(*hosts, []byte(requestedHost(hello)))
	if !asks {
		return c
	}
	c = c.Clone()
	// A client would resume a session from before the setting, which has no certificate.
	c.ClientAuth, c.ClientCAs, c.SessionTicketsDisabled = tls.RequestClientCert, authorities, true
	c.VerifyConnection = refuseNegativeSerials
	return c
}
