package ingress

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/url"
	"strconv"
	"strings"
	"time"

	"grapevine/agent/kubernetes/kuberoutes"
	"grapevine/agent/migrate/nginxconf"
	"grapevine/gateway/spec"
)

func (a *annotations) readBackend() {
	s := &a.settings
	switch protocol := strings.ToUpper(a.take("backend-protocol")); protocol {
	case "", "HTTP", "AUTO_HTTP":
	case "HTTPS", "GRPC", "GRPCS":
		s.backendTLS = protocol != "GRPC"
		if protocol != "HTTPS" {
			s.cluster.HTTP2 = "on"
		}
	case "FCGI":
		a.close("backend-protocol FCGI is not supported; put a web server in front of the application")
	default:
		a.ignore("backend-protocol must be HTTP, HTTPS, GRPC or GRPCS")
	}
	if s.backendTLS {
		a.readBackendTLS()
	}
	if timeout := a.seconds("proxy-connect-timeout", 0, time.Hour); timeout > 0 {
		s.cluster.Resilience = &spec.Resilience{ConnectTimeout: timeout}
	}
	a.readBalancing()
	a.readAffinity()
}

func (a *annotations) readBackendTLS() {
	s, name := &a.settings, a.take("proxy-ssl-secret")
	s.backendName = a.take("proxy-ssl-name")
	s.verifies = a.take("proxy-ssl-verify") == "on" || !a.class.allows(unverifiedTLS)
	a.take("proxy-ssl-server-name")
	if name == "" {
		if s.verifies {
			a.ignore("the certificates of backends are verified, so requests fail unless a public authority has issued them: "+
				"set proxy-ssl-secret and proxy-ssl-name; for HTTPS without a check, %s", needs(unverifiedTLS))
		}
		return
	}
	var err error
	if s.backendCA, err = a.secret(name, "ca.crt"); err != nil {
		a.close("proxy-ssl-secret %.260q: %v", name, err)
	} else if _, err := a.secret(name, "tls.key"); err == nil {
		a.ignore("only ca.crt of proxy-ssl-secret is used; backends get no client certificate")
	}
}

func (a *annotations) readBalancing() {
	c := &a.settings.cluster
	switch a.take("load-balance") {
	case "":
	case "round_robin":
		c.LoadBalancing = "roundRobin"
	case "ewma":
		c.LoadBalancing = "latency"
	default:
		a.ignore("load-balance must be round_robin or ewma")
	}
	text := a.take("upstream-hash-by")
	if on := nginxconf.HashOn(text); new(spec.HashOn).UnmarshalText([]byte(on)) == nil {
		c.LoadBalancing, c.HashOn = "hash", on
	} else if text != "" {
		a.ignore("upstream-hash-by must be one variable for the client's address, the path, a header, a cookie or a query parameter")
	}
}

func (a *annotations) readAffinity() {
	kind := a.take("affinity")
	if kind != "cookie" {
		if kind != "" {
			a.ignore("affinity must be cookie")
		}
		return
	}
	const longest = 400 * 24 * time.Hour
	c := &spec.Affinity{
		Cookie: cmp.Or(checkedText[spec.HeaderName](a, "session-cookie-name", a.take("session-cookie-name")), "INGRESSCOOKIE"),
		TTL:    cmp.Or(a.seconds("session-cookie-max-age", 0, longest), a.seconds("session-cookie-expires", 0, longest)),
		Domain: checkedText[spec.Host](a, "session-cookie-domain", strings.TrimLeft(a.take("session-cookie-domain"), "*.")),
		Secure: a.is("session-cookie-secure", false),
	}
	if path := a.take("session-cookie-path"); path != "" {
		c.Path = checkedText[spec.Prefix](a, "session-cookie-path", strings.NewReplacer(";", "%3B", "?", "%3F").Replace(path))
	}
	text, conditional := a.take("session-cookie-samesite"), a.is("session-cookie-conditional-samesite-none", false)
	c.SameSite = map[string]string{"lax": "Lax", "strict": "Strict", "none": "None"}[strings.ToLower(text)]
	if c.SameSite == "None" && conditional {
		c.SameSite = "NoneIfSupported"
	} else if c.SameSite == "" && text != "" {
		a.ignore("session-cookie-samesite must be Lax, Strict or None")
	}
	// A client stays as long as its pod can be reached.
	a.take("affinity-mode")
	a.take("session-cookie-change-on-failure")
	a.settings.cluster.Affinity, a.settings.cookieByPath = c, c.Path == ""
}

// cluster adds the cluster for a port of a Service.
func (b *builder) cluster(owner *item, namespace string, to *backend, s *settings) (spec.ClusterID, error) {
	service, port, err := owner.port(namespace, to)
	if err != nil {
		return "", err
	}
	c, source := s.cluster, s.source
	if p := b.path; s.cookieByPath && (p.kind == segments || p.kind == exact) && p.text != "" && !strings.Contains(p.text, ";") {
		// Otherwise the cookies for the Services of one host would replace each other.
		c.Affinity, source = new(*c.Affinity), source+" "+p.text
		c.Affinity.Path = spec.Prefix((&url.URL{Path: p.text}).EscapedPath())
	}
	name := to.Service.Name + "." + namespace + ".svc"
	if service.Spec.Type == "ExternalName" {
		name, source = strings.TrimSuffix(service.Spec.ExternalName, "."), source+" "+strconv.Itoa(port.Port)
		kuberoutes.Reach(&c, s.scheme(), net.JoinHostPort(name, strconv.Itoa(port.Port)))
	} else {
		c.Discover = &spec.Discover{Scheme: s.scheme(), Kubernetes: &spec.KubernetesService{Namespace: namespace, Service: to.Service.Name, Port: port.Name}}
		if s.authenticates {
			kuberoutes.StatePort(&c, port)
		}
	}
	// The id names where the settings are from, not their values, so that a change keeps the cluster's state.
	return b.addCluster(owner, &c, s, name, to.Service.Name, port.Name, namespace, source)
}

func (s *settings) scheme() string {
	if s.backendTLS {
		return "https"
	}
	return "http"
}

// addCluster completes a cluster whose backends have a certificate for name, and adds it with an id from the parts.
func (b *builder) addCluster(owner *item, c *spec.Cluster, s *settings, name string, parts ...string) (id spec.ClusterID, err error) {
	c.ManagedBy = owner.meta().ManagedBy
	if s.backendTLS {
		c.TLS = &spec.TLS{ServerName: spec.Host(cmp.Or(s.backendName, name)), Unverified: !s.verifies}
	}
	if s.verifies && s.backendCA != "" {
		if c.TLS.CA, err = b.authority(owner, s.backendCA); err != nil {
			return "", fmt.Errorf("ca.crt of proxy-ssl-secret: %w", err)
		}
	}
	id = spec.ClusterID(kuberoutes.ID(append([]string{"ing", owner.ref.Namespace, owner.ref.Name}, parts...)...))
	return id, b.add(owner, "gateway/clusters/"+string(id), c)
}

// authority adds the key for the certificates of authorities.
func (b *builder) authority(owner *item, text string) (spec.TLSRef, error) {
	id := kuberoutes.ID("ing", owner.ref.Namespace, owner.ref.Name, "ca", text)
	return spec.TLSRef("certs:" + id), b.add(owner, "gateway/certs/"+id, &spec.Certificate{Meta: owner.meta(), Cert: text})
}

// port returns a Service, and the port of it that a backend names.
func (i *item) port(namespace string, to *backend) (_ *kuberoutes.Service, port kuberoutes.ServicePort, _ error) {
	name, wanted := to.Service.Name, to.Service.Port
	service := i.t.Objects.Service(namespace, name)
	switch {
	case name == "":
		return nil, port, errors.New("only a Service can be a backend")
	case service == nil:
		return nil, port, fmt.Errorf("there is no Service %.70q", name)
	case service.Spec.Type == "ExternalName" && !i.class.allows(externalName):
		return nil, port, fmt.Errorf("the Service %q has the type ExternalName, which could name any address; %s", name, needs(externalName))
	}
	switch found := service.TCPPort(wanted.Name, wanted.Number); {
	case found != nil:
		port = *found
		if target, isNumber := port.TargetPort.(float64); isNumber && target > 0 && service.Spec.Type == "ExternalName" {
			port.Port = int(target)
		}
		return service, port, nil
	case wanted.Name != "":
		return nil, port, fmt.Errorf("the Service %q has no TCP port named %.70q", name, wanted.Name)
	case service.Spec.Type == "ExternalName": // it need not list its ports
		return service, kuberoutes.ServicePort{Port: wanted.Number}, nil
	}
	return nil, port, fmt.Errorf("the Service %q has no TCP port %d", name, wanted.Number)
}
