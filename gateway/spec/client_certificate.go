package spec

// RouteCertificate defines which certificates the clients of a route need. Unlike with ClientCertificates, the handshake
// only asks for one, and the route verifies it.
type RouteCertificate struct {
	CA   TLSRef `json:"ca" access:"exact" owner:"refers:secret" required:"true" doc:"authorities that issue the clients' certificates: secret:NAME or certs:NAME"`
	Mode string `json:"mode,omitzero" access:"rank:any|optional|required" owner:"none" enum:"required|optional|any" default:"required" doc:"required: requests without a valid certificate are refused; optional: only those with an invalid one are; any: also those are accepted, and the backend decides by ssl-client-verify"`

	MaxIntermediates *int       `json:"maxIntermediates,omitzero" access:"exact" owner:"none" range:"0..10" default:"10" doc:"maximum number of certificates between the client's and one of ca"`
	Subject          Regex      `json:"subject,omitzero" access:"require" owner:"none" doc:"regular expression to search for in the certificate's subject, such as CN=(ann|bob)(,|$); other requests get 403, also without a certificate"`
	ErrorPage        ServiceURL `json:"errorPage,omitzero" access:"none" owner:"none" doc:"URL to which requests without a valid certificate are redirected, instead of receiving 403"`
	Forward          bool       `json:"forward,omitzero" access:"none" owner:"none" doc:"send the certificate to the backend in ssl-client-cert, as escaped PEM"`
}

func (r *Route) checkClientCertificate(c *checks) {
	if r.ClientCertificate == nil {
		return
	}
	if len(r.Hosts) == 0 && !c.failed("hosts") && !c.isSettings(r) {
		c.fault("clientCertificate", "needs hosts, because a handshake asks for a certificate before the path is known")
	}
	if r.Cache.IsEnabled() {
		c.fault("clientCertificate", "can't be combined with cache: set clientCertificates for the listener's host instead")
	}
}
