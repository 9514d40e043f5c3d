package api

import "grapevine/gateway/spec"

// unservedCertificate returns a notice if a value is a certificate for clients, and no node serves HTTPS.
func (a *API) unservedCertificate(value spec.Decoded) []spec.Fault {
	certificate, is := value.Value.(*spec.Certificate)
	if !is || certificate.Key == "" {
		return nil
	}
	if certificate.BackendsOnly || a.mayServeHTTPS() {
		return nil
	}
	return []spec.Fault{{Key: value.Key, Problem: "no node serves HTTPS, so no client receives it yet: start the nodes with --https :8443, or set listeners.https in their files"}}
}

// mayServeHTTPS reports whether any node has a listener with TLS, or a named listener whose scheme this node doesn't know.
func (a *API) mayServeHTTPS() bool {
	if a.BareNode().Listeners["https"] != "" {
		return true
	}
	plain := map[spec.ListenerName]bool{spec.ListenerHTTP: true}
	if a.Gateway != nil {
		for _, l := range a.Gateway.Table().Listeners() {
			if l.Address.Scheme() == "https" {
				return true
			}
			plain[l.Name] = true
		}
	}
	for facts := range listenersOfNodes(a.Store.View()) {
		for text := range facts.Addresses {
			var name spec.ListenerName
			if name.UnmarshalText([]byte(text)) == nil && !plain[name] {
				return true
			}
		}
	}
	return false
}
