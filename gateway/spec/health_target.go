package spec

import (
	"cmp"
	"net"
	"strconv"
	"strings"

	"grapevine/internal/base/xslices"
)

const maxCheckHeaders = 16

// ActiveHealth returns the cluster's active checks, or nil.
func (cl *Cluster) ActiveHealth() *ActiveHealth {
	if cl == nil || cl.Health == nil {
		return nil
	}
	return cl.Health.Active
}

// Target returns the address at which a destination is checked. a may be nil.
func (a *ActiveHealth) Target(destination Address) Address {
	if a == nil || (a.Port == 0 && a.Scheme == "") || !strings.HasPrefix(string(destination), "http") {
		return destination
	}
	u := destination.URL()
	defaults := map[string]string{"http": "80", "https": "443"}
	scheme := cmp.Or(a.Scheme, u.Scheme)
	own := cmp.Or(u.Port(), defaults[scheme])
	port := own
	if a.Port != 0 {
		port = strconv.Itoa(a.Port)
	}
	if scheme == u.Scheme && port == own {
		return destination
	}
	u.Scheme, u.Host = scheme, net.JoinHostPort(u.Hostname(), port)
	return Address(u.String())
}

// SecretHeaders returns the headers with secrets that the checks send. a may be nil.
func (a *ActiveHealth) SecretHeaders() (found []SecretHeader) {
	if a == nil {
		return nil
	}
	for name, value := range xslices.ByKey(a.Headers) {
		if refs := value.secrets(); refs != nil {
			found = append(found, SecretHeader{Field: "health.active.headers." + string(name), Name: name, Value: value, Secrets: refs})
		}
	}
	return found
}

func (a *ActiveHealth) checkHeaders(c *checks) {
	c.limit("headers", len(a.Headers), maxCheckHeaders, "entries")
	for name, value := range a.Headers {
		field := "headers." + string(name)
		switch {
		case isHost(string(name)):
			c.fault(field, "can't be set here: use the field host")
		case len(value.secrets()) > maxHeaderSecrets:
			c.fault(field, "refers to more than %d secrets", maxHeaderSecrets)
		default:
			checkHeader(c, field, name)
		}
	}
}
