package api

import (
	"time"

	"grapevine/agent/acme"
	"grapevine/agent/operation"
	"grapevine/gateway/spec"
)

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
