package gatewayapi

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"grapevine/agent/kubernetes/kuberoutes"
	"grapevine/gateway/spec"
)

func (c *gatewayClass) allows(word string) bool {
	return slices.ContainsFunc(kuberoutes.Words(c.Metadata.Annotations[kuberoutes.Allow]), func(w string) bool { return strings.EqualFold(w, word) })
}

// needs returns an error unless the classes of all Gateways to which the route is attached allow a word.
func (b *builder) needs(word string) error {
	for _, ref := range b.gateways {
		name := b.read(gateways, ref.Namespace, ref.Name).(*gateway).Spec.GatewayClassName
		if !b.read(classes, "", name).(*gatewayClass).allows(word) {
			return fmt.Errorf("needs %s in the annotation %s of the GatewayClass %s", word, kuberoutes.Allow, name)
		}
	}
	return nil
}

// confine rejects the fields that a namespace may not set, and spells out the defaults that they rely on.
func (b *builder) confine(s *spec.Route) error {
	forAll := b.Settings.DefaultAuth()
	if s.RequireAuth && s.Auth == nil {
		s.Auth = new(spec.RouteAuth)
	}
	if a := s.Auth; a != nil {
		// Without its name, the route would follow the default to a provider that the class doesn't allow.
		a.Provider = cmp.Or(a.Provider, b.Settings.Provider, spec.MainProvider)
		switch {
		case a.ForwardAccessToken || a.OverrideEndpoints:
			return errors.New("auth.forwardAccessToken and auth.overrideEndpoints are only for an operator's routes")
		case forAll != nil && !slices.Contains([]string{"", spec.ModeRequired, forAll.Mode}, a.Mode):
			return fmt.Errorf("auth.mode: is weaker than %s, which the operator has set for all routes", forAll.Mode)
		}
	}
	for _, use := range spec.NameUses(s, spec.NameKinds()...) {
		if err := b.checkName(s, use); err != nil {
			return fmt.Errorf("%s %q: %w", use.Field, use.Name, err)
		}
	}
	if s.ForwardAuth != nil {
		s.Auth = cmp.Or(s.Auth, forAll)
	}
	return nil
}

// checkName rejects each kind of name for which it has no rule.
func (b *builder) checkName(s *spec.Route, use spec.NameUse) error {
	switch {
	case use.Kind == spec.RefersToProvider:
		return b.needs("provider:" + use.Name)
	case use.Kind == spec.RefersToPolicy:
		if s.ForwardAuth != nil && s.ForwardAuth.PrincipalHeader != "" {
			return errors.New("can't be combined with forwardAuth.principalHeader, which could use up the counts of other callers")
		}
		return b.needs("policy:" + use.Name)
	case use.Kind == spec.ClaimsHeader:
		return b.Settings.CheckAuthHeader(use.Name)
	case use.Field == "forwardAuth.url": // connectAuth replaces the URL with a cluster
		return nil
	}
	return errors.New("refers to something that only an operator may use")
}

// connectAuth replaces the URL of f by a cluster, and returns that. A namespace must not reach arbitrary addresses, because
// the service's refusals are passed to the client.
func (b *builder) connectAuth(f *spec.ForwardAuth) (_ kuberoutes.Key, err error) {
	address, path := f.URL.Split()
	u := address.URL()
	c := &spec.Cluster{Meta: managedBy(b.ref)}
	if service := kuberoutes.ServiceHost.FindStringSubmatch(u.Hostname()); service != nil {
		port, _ := strconv.Atoi(u.Port()) // 0 if it is absent
		err = b.reachService(c, service[2], service[1], u.Scheme, cmp.Or(port, defaultPorts[u.Scheme]))
		if u.Scheme == "https" {
			c.TLS = &spec.TLS{ServerName: spec.Host(u.Hostname()), Unverified: b.needs(kuberoutes.UnverifiedTLS) == nil}
		}
	} else {
		kuberoutes.Reach(c, u.Scheme, u.Host)
		if missing := b.needs(kuberoutes.ExternalName); missing != nil && (u.Scheme != "https" || net.ParseIP(u.Hostname()) != nil) {
			err = fmt.Errorf("write a Service as SERVICE.NAMESPACE.svc; any other address %w", missing)
		}
	}
	if err != nil {
		return kuberoutes.Key{}, fmt.Errorf("forwardAuth.url %.200q: %w", f.URL, err)
	}
	id := idOf(b.ref, "auth", u.Host, string(spec.Encode(c))) // the classes of two addresses may allow different settings
	f.URL = ""
	f.Cluster, f.Path = spec.ClusterID(id), spec.Prefix(path)
	if f.FromRequest == nil {
		f.FromRequest = map[spec.HeaderName]spec.RequestText{}
	}
	f.FromRequest["Host"] = cmp.Or(f.FromRequest["Host"], spec.RequestText(u.Host))
	return newKey(clusterPrefix+id, c, b.ref)
}

// reachService gives a cluster the instances of an authentication service.
func (b *builder) reachService(c *spec.Cluster, namespace, name, scheme string, port int) error {
	service, exists := b.read(kuberoutes.Services, namespace, name).(*kuberoutes.Service)
	granted := namespace == b.ref.Namespace || (exists && kuberoutes.Grants(service, b.ref.Namespace))
	switch err := b.needs(kuberoutes.ForeignAuth); {
	case !granted && err != nil:
		return fmt.Errorf("a Service in another namespace needs the annotation %s: %s, or else %w", kuberoutes.AllowNamespaces, b.ref.Namespace, err)
	case !exists:
		return errors.New("there is no such Service")
	case service.Spec.Type == "ExternalName":
		kuberoutes.Reach(c, scheme, fmt.Sprint(strings.TrimSuffix(service.Spec.ExternalName, "."), ":", port))
		return b.needs(kuberoutes.ExternalName)
	}
	if p := service.TCPPort("", port); p != nil {
		c.Discover = &spec.Discover{Scheme: scheme, Kubernetes: &spec.KubernetesService{Namespace: namespace, Service: name, Port: p.Name}}
		kuberoutes.StatePort(c, *p)
		return nil
	}
	return fmt.Errorf("the Service has no TCP port %d", port)
}

// reportRelaxations records the protections that a class switches off, in one line because the record is short.
func (t *translation) reportRelaxations(c *gatewayClass) {
	unsafe := slices.DeleteFunc([]string{kuberoutes.ExternalName, kuberoutes.ForeignAuth, kuberoutes.UnverifiedTLS}, func(word string) bool { return !c.allows(word) })
	if len(unsafe) > 0 {
		t.out.Relaxations = append(t.out.Relaxations, fmt.Sprintf("GatewayClass %s allows %s in forwardAuth", c.Metadata.Name, strings.Join(unsafe, ", ")))
	}
}

// warnOfForgeableHeaders reports a backend that receives headers from forwardAuth in one rule, and from clients in another.
func (b *builder) warnOfForgeableHeaders() {
	var trusting, open []spec.ClusterID
	for _, k := range b.keys {
		switch r, _ := k.Value.(*spec.Route); {
		case r == nil || r.Cluster == "":
		case r.ForwardAuth != nil && len(r.ForwardAuth.ResponseHeaders) > 0:
			trusting = append(trusting, r.Cluster)
		default:
			open = append(open, r.Cluster)
		}
	}
	if slices.ContainsFunc(trusting, func(id spec.ClusterID) bool { return slices.Contains(open, id) }) {
		b.warn("HeadersUnchecked", "A rule without forwardAuth has the same backend. Unless it removes the responseHeaders, or they are in reservedHeaders of gateway/config/identity, clients can forge them.")
	}
}
