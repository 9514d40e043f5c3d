package api

import (
	"net/http"
	"time"

	"grapevine/internal/operation"
)

// ClientCertificateList is the response to GET /v1/certs.
type ClientCertificateList struct {
	Certificates []ClientCertificate `json:"certificates" doc:"the certificates of the HTTPS listeners, in order of precedence: from keys, from files, from ACME"`
}

// ClientCertificate is a certificate that clients of the gateway get.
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
	c.Answer(http.StatusOK, ClientCertificateList{Certificates: list})
	return nil
}
