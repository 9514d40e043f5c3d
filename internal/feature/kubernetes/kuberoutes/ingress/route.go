package ingress

import (
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"grapevine/gateway/spec"
	"grapevine/internal/feature/kubernetes/kuberoutes"
)

// challenges is the prefix of ACME's paths, which must work before a host has a certificate.
const challenges = "/.well-known/acme-challenge/"

// builder collects the keys of one route. None is emitted unless all are valid.
type builder struct {
	matcher
	path  *path
	route *spec.Route
	keys  []kuberoutes.Key
}

// open returns the keys that serve a path.
func (m matcher) open(p *path) ([]kuberoutes.Key, error) {
	switch {
	case p.item.closed:
		return nil, errors.New("the Ingress is closed")
	case m.closer != nil:
		return nil, fmt.Errorf("%s has settings that could restrict access to the whole host", m.closer.ref)
	}
	r, err := m.match(p)
	if err != nil {
		return nil, err
	}
	b := &builder{matcher: m, path: p, route: r}
	if p.backend == nil {
		r.Respond = &spec.Respond{Status: http.StatusNotFound, Body: "No Ingress has this path.\n"}
	} else if err := b.forward(); err != nil {
		return nil, err
	}
	err = b.add(p.item, m.key(p), r)
	return b.keys, err
}

func (b *builder) add(owner *item, key string, value any) error {
	checked, err := owner.check(key, value)
	b.keys = append(b.keys, checked)
	return err
}

func (b *builder) forward() (err error) {
	p, r := b.path, b.route
	s := &p.item.settings
	r.Limits, r.Timeout, r.IdleTimeout, r.CORS = s.route.Limits, s.route.Timeout, s.route.IdleTimeout, s.route.CORS
	r.IPAllowList, r.IPDenyList, r.Credentials, r.Changes = s.route.IPAllowList, s.route.IPDenyList, s.route.Credentials, s.route.Changes
	r.HTTPSOnly = (s.forceHTTPS || b.secure && !s.allowHTTP) && !strings.HasPrefix(p.text+"/", challenges)
	if r.Cluster, err = b.cluster(p.item, p.item.ref.Namespace, p.backend, s); err != nil {
		return err
	}
	b.split()
	return errors.Join(b.rewrite(s.rewrite), b.authenticate(s.auth))
}

// cluster adds the cluster for a port of a Service.
func (b *builder) cluster(owner *item, namespace string, to *backend, s *settings) (spec.ClusterID, error) {
	port, err := owner.port(namespace, to)
	if err != nil {
		return "", err
	}
	c := s.cluster
	c.Meta = owner.meta()
	c.Discover = &spec.Discover{Scheme: "http", Kubernetes: &spec.KubernetesService{Namespace: namespace, Service: to.Service.Name, Port: port}}
	if s.backendTLS {
		c.Discover.Scheme, c.TLS = "https", &spec.TLS{ServerName: spec.Host(s.backendName)}
		if s.backendName == "" {
			c.TLS.ServerName = spec.Host(to.Service.Name + "." + namespace + ".svc")
		}
	}
	if s.backendTLS && s.backendCA != "" {
		id := kuberoutes.ID("ing", owner.ref.Namespace, owner.ref.Name, "ca", s.backendCA)
		if err := b.add(owner, "gateway/certs/"+id, &spec.Certificate{Meta: owner.meta(), Cert: s.backendCA}); err != nil {
			return "", fmt.Errorf("ca.crt of proxy-ssl-secret: %w", err)
		}
		c.TLS.CA = spec.TLSRef("certs:" + id)
	}
	// The id names where the settings are from, not their values, so that a change keeps the cluster's state.
	id := kuberoutes.ID("ing", owner.ref.Namespace, owner.ref.Name, to.Service.Name, port, namespace, s.source)
	return spec.ClusterID(id), b.add(owner, "gateway/clusters/"+id, &c)
}

// port returns the name of a port in the EndpointSlices of a Service.
func (i *item) port(namespace string, to *backend) (string, error) {
	name, wanted := to.Service.Name, to.Service.Port
	service := kuberoutes.Get[*kuberoutes.Service](i.t.Objects, kuberoutes.Services, namespace, name)
	switch {
	case name == "":
		return "", errors.New("only a Service can be a backend")
	case service == nil:
		return "", fmt.Errorf("there is no Service %.70q", name)
	case service.Spec.Type == "ExternalName":
		return "", fmt.Errorf("the Service %q has the type ExternalName, which could name any address; an operator can add a route for it", name)
	}
	n := slices.IndexFunc(service.Spec.Ports, func(p kuberoutes.ServicePort) bool {
		return (p.Protocol == "" || p.Protocol == "TCP") && (wanted.Name != "" && p.Name == wanted.Name || wanted.Name == "" && p.Port == wanted.Number)
	})
	if n < 0 && wanted.Name != "" {
		return "", fmt.Errorf("the Service %q has no TCP port named %.70q", name, wanted.Name)
	} else if n < 0 {
		return "", fmt.Errorf("the Service %q has no TCP port %d", name, wanted.Number)
	}
	return service.Spec.Ports[n].Name, nil
}

// split adds the canary, if there is one. A faulty canary leaves the route as it is.
func (b *builder) split() {
	p, r := b.path.canary, b.route
	if p == nil {
		return
	}
	trial, c := builder{matcher: b.matcher}, p.item.settings.canary
	id, err := trial.cluster(p.item, p.item.ref.Namespace, p.backend, &b.path.item.settings)
	shares := []spec.Share{
		{Cluster: id, Weight: c.weight, Headers: c.always.Headers, Cookies: c.always.Cookies},
		{Cluster: r.Cluster, Weight: c.total - c.weight, Headers: c.never.Headers, Cookies: c.never.Cookies},
	}
	if err == nil {
		_, err = decode("gateway/routes/canary", &spec.Route{Path: "/", Split: shares})
	}
	if err != nil {
		p.item.warn(reasonIgnored, "the canary for %s gets no requests: %v", p, err)
		return
	}
	r.Cluster, r.Split, b.keys = "", shares, append(b.keys, trial.keys...)
}

var group = regexp.MustCompile(`\$([1-9])`)

// rewrite replaces the whole path, as nginx does.
func (b *builder) rewrite(target string) error {
	if target == "" || target == b.path.text || b.path.kind == fallback {
		return nil
	}
	if !strings.HasPrefix(target, "/") || strings.ContainsAny(group.ReplaceAllString(target, ""), "$?") {
		return fmt.Errorf("rewrite-target %.200q must be a path without a query, and with no other variables than $1 to $9", target)
	}
	regex, err := b.regex(b.path)
	if err != nil {
		return err
	}
	groups := regexp.MustCompile(regex).NumSubexp()
	to := group.ReplaceAllStringFunc(target, func(reference string) string {
		if int(reference[1]-'0') > groups {
			return ""
		}
		return "${" + reference[1:] + "}"
	})
	b.route.Rewrite = &spec.Rewrite{Regex: spec.Regex("^(?:" + regex + ")$"), To: to}
	return nil
}
