package agent

import (
	"fmt"
	"net"
	"net/netip"
	"path"
	"regexp"
	"strings"

	"grapevine/agent/kubernetes/controller"
	"grapevine/agent/kubernetes/kuberoutes"
	"grapevine/gateway/spec"
)

// maxControllerName is the limit of an IngressClass, in bytes. The limit of a GatewayClass is higher.
const maxControllerName = 250

var (
	controllerPath   = regexp.MustCompile(`^[-A-Za-z0-9/._~%!$&'()*+,;=:]+$`)
	publishedHost    = regexp.MustCompile(`^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$`)
	publishedService = regexp.MustCompile(`^([-a-z0-9]+/)?[-a-z0-9]+$`)
)

// resolveKubernetes returns the settings of the controller, or nil if it is off, and the ranges for the listeners of Gateways.
func (r *resolver) resolveKubernetes(c Config) (_ *controller.Settings, ranges []spec.ListenerRange) {
	const noGateway, noController = "can't be combined with --no-gateway, which disables the proxy", "needs --kubernetes-controller"
	s := &controller.Settings{ControllerName: c.KubernetesControllerName, Published: c.KubernetesPublish}
	if text := c.KubernetesControllerName; text != "" {
		flag := r.fromFlag("kubernetes-controller-name", text)
		domain, rest, _ := strings.Cut(text, "/")
		r.refuse(!publishedHost.MatchString(domain) || !controllerPath.MatchString(rest), flag, "must be a domain in lower case and a path, such as example.com/internal")
		r.refuse(len(text) > maxControllerName, flag, fmt.Sprintf("must have at most %d characters", maxControllerName))
		r.refuse(!c.KubernetesController, flag, noController)
	}
	for _, text := range c.KubernetesAddresses {
		var addresses spec.CIDR
		flag := r.fromFlag("kubernetes-addresses", text)
		if err := addresses.UnmarshalText([]byte(text)); err != nil {
			flag.refuse(err.Error())
			continue
		}
		one := spec.ListenerRange("[" + addresses.Prefix().String() + "]:1-65535")
		r.refuse(c.NoGateway, flag, noGateway)
		r.refuse(c.Dev && !one.IsLoopback(), flag, "--dev needs loopback addresses, such as 127.0.1.0/24")
		s.Addresses, ranges = append(s.Addresses, addresses.Prefix()), append(ranges, one)
	}
	for _, text := range c.KubernetesPublish {
		_, err := netip.ParseAddr(text)
		flag := r.fromFlag("kubernetes-publish", text)
		r.refuse(err != nil && !publishedHost.MatchString(text), flag, "must be an IP address or a host name in lower case, without a port")
		r.refuse(!c.KubernetesController, flag, noController)
	}
	if text := c.KubernetesPublishService; text != "" {
		flag := r.fromFlag("kubernetes-publish-service", text)
		r.refuse(!publishedService.MatchString(text), flag, "must be NAME or NAMESPACE/NAME")
		r.refuse(!c.KubernetesController, flag, noController)
		namespace, name := path.Split(text)
		s.PublishedService = kuberoutes.Name{Namespace: strings.TrimSuffix(namespace, "/"), Name: name}
	}
	if !c.KubernetesController {
		return nil, ranges
	}
	r.refuse(c.NoGateway, r.fromFlag("kubernetes-controller", "true"), noGateway)
	return s, ranges
}

// takenPorts returns the ports that no Gateway can have on its own address, with the names of their listeners.
func (l *nodeListeners) takenPorts() map[int]string {
	taken := map[int]string{}
	for name, listener := range map[string]net.Listener{"http": l.http, "https": l.https, "admin": l.admin, "gossip": l.cluster.Listener, "metrics": l.metrics} {
		if listener == nil {
			continue
		}
		if at := listener.Addr().(*net.TCPAddr); at.IP.IsUnspecified() || !spec.ListenerName(name).IsDefault() {
			taken[at.Port] = name
		}
	}
	return taken
}
