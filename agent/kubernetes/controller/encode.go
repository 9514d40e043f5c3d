package controller

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"

	"grapevine/agent/kubernetes/kuberoutes"
	"grapevine/gateway/certs"
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
)

// encode validates a key, and returns its value for the store. It reuses the encrypted secrets of the stored value, which
// may be nil, so that the result equals it if nothing has changed.
func (o *Options) encode(want *kuberoutes.Key, stored []byte) ([]byte, spec.Faults) {
	// Decoding also makes a copy, whose secrets can be replaced.
	d, err := spec.Decode(want.Key, spec.Encode(want.Value), spec.FormJSON)
	if faults, ok := errors.AsType[spec.Faults](err); ok {
		return nil, faults
	}
	if value, ok := d.Value.(spec.Confidential); ok && err == nil {
		err = o.seal(want.Key, value, stored)
		d.JSON = spec.Encode(value)
	}
	switch {
	case err != nil:
	case d.Key != want.Key || spec.ManagerOf(d.Key, d.JSON) == "":
		err = errors.New("is not a generated key")
	case len(d.JSON) > spec.MaxValue:
		err = fmt.Errorf("the value of %d bytes is larger than %d", len(d.JSON), spec.MaxValue)
	default:
		err = o.checkBackends(d.Value)
	}
	if err != nil {
		return nil, spec.Faults{{Key: want.Key, Problem: err.Error()}}
	}
	return d.JSON, nil
}

func (o *Options) seal(key string, value spec.Confidential, stored []byte) error {
	// The field cert is not encrypted, but a Secret may have the private key in it.
	if c, ok := value.(*spec.Certificate); ok && (c.Key != "" || strings.Contains(c.Cert, "PRIVATE KEY-----")) {
		files := [][]byte{[]byte(c.Cert)}
		if c.Key != "" {
			files = append(files, []byte(c.Key))
		}
		certificate, _, err := certs.Read(plan.IDOf(key), files...)
		if err != nil {
			return err
		}
		chain, private, err := certificate.PEM()
		if err != nil {
			return err
		}
		c.Cert, c.Key = string(chain), spec.Sealed(private)
	}
	var before map[string]*spec.Sealed
	if d, err := spec.DecodeStored(key, stored); err == nil {
		before = d.Value.(spec.Confidential).Secrets()
	}
	for field, secret := range value.Secrets() {
		if old := before[field]; old != nil {
			if plain, err := o.Secrets.Open(key, string(*old)); err == nil && string(plain) == string(*secret) {
				*secret = *old
				continue
			}
		}
		sealed, err := o.Secrets.Seal(key, []byte(*secret))
		if err != nil {
			return err
		}
		*secret = spec.Sealed(sealed)
	}
	return nil
}

// checkBackends keeps a namespace from publishing a named listener or a unix socket.
func (o *Options) checkBackends(value any) error {
	for field, address := range spec.Backends(value) {
		if _, isSocket := address.Socket(); isSocket {
			return fmt.Errorf("%s %q: only an operator may use a unix socket", field, address)
		}
		url := address.URL()
		hosts := []string{url.Hostname()}
		if strings.EqualFold(strings.TrimSuffix(hosts[0], "."), "localhost") {
			hosts = []string{"127.0.0.1", "::1"}
		}
		for _, host := range hosts {
			to, err := netip.ParseAddrPort(net.JoinHostPort(host, cmp.Or(url.Port(), map[string]string{"http": "80", "https": "443"}[url.Scheme])))
			if err == nil && o.Refuses(netip.AddrPortFrom(to.Addr().Unmap(), to.Port())) {
				return fmt.Errorf("%s %q: is a listener of the gateway, which only an operator may publish", field, address)
			}
		}
	}
	return nil
}

// reasonOf describes a fault to the owner of a resource, who must not learn the ids of other parties' clusters.
func reasonOf(f spec.Fault) string {
	f.Problem = cmp.Or(f.Brief, f.Problem)
	return shorten(plan.Short(f), maxReason)
}
