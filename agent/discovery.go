package agent

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"

	"grapevine/agent/kubernetes/kube"
	"grapevine/agent/service/discoveryservice"
	"grapevine/agent/service/discoveryservice/consul"
	"grapevine/agent/service/discoveryservice/dnssrv"
	"grapevine/agent/service/discoveryservice/kubernetes"
	"grapevine/gateway/discovery"
	"grapevine/gateway/spec"
	"grapevine/internal/base/netutil"
)

// openSource returns a source of instances. Its address and credentials come only from this node's environment and flags.
func (a *Agent) openSource(name string) (discoveryservice.Source, error) {
	switch name {
	case spec.SourceKubernetes:
		return openKubernetes()
	case spec.SourceConsul:
		return openConsul()
	}
	return openDNS(a.config.DiscoveryDNS)
}

func openKubernetes() (discoveryservice.Source, error) {
	client, err := kube.Load("")
	if errors.Is(err, kube.ErrNotConfigured) {
		return nil, discoveryservice.ErrNotConfigured
	}
	if err != nil {
		return nil, err
	}
	return adapter[kubernetes.Target]{kubernetes.New(client), client.Close, func(d *spec.Discover) kubernetes.Target {
		return kubernetes.Target{Namespace: d.Kubernetes.NamespaceOrDefault(), Service: d.Kubernetes.Service, Port: d.Kubernetes.Port}
	}}, nil
}

func openConsul() (discoveryservice.Source, error) {
	source, err := consul.FromEnvironment(os.Getenv)
	if errors.Is(err, consul.ErrNotConfigured) {
		return nil, discoveryservice.ErrNotConfigured
	}
	if err != nil {
		return nil, err
	}
	return adapter[consul.Target]{source, func() {}, func(d *spec.Discover) consul.Target { return consul.Target(*d.Consul) }}, nil
}

// noDNS is the value of Config.DiscoveryDNS for a node that leaves SRV records to others.
const noDNS = "off"

func openDNS(servers []string) (discoveryservice.Source, error) {
	if slices.Contains(servers, noDNS) {
		return nil, discoveryservice.ErrNotConfigured
	}
	source := dnssrv.New(dnssrv.Options{Servers: servers})
	return adapter[dnssrv.Target]{source, func() {}, func(d *spec.Discover) dnssrv.Target { return dnssrv.Target{Name: d.DNS.SRV} }}, nil
}

// checkDiscoveryDNS reports an invalid server at the start, long before a cluster may need it.
func checkDiscoveryDNS(servers []string) error {
	for _, server := range servers {
		_, withoutPort := netip.ParseAddr(server)
		_, withPort := netip.ParseAddrPort(server)
		if withoutPort != nil && withPort != nil && (server != noDNS || len(servers) > 1) {
			return fmt.Errorf("--discovery-dns %q: must be an IP address with an optional port, such as 10.0.0.2:53, or only %s", server, noDNS)
		}
	}
	return nil
}

// adapter lets a source watch what the field discover names.
type adapter[T comparable] struct {
	source  discovery.Source[T]
	release func() // called after the source is closed
	target  func(*spec.Discover) T
}

func (a adapter[T]) Watch(d *spec.Discover, report discovery.Report) (stop func()) {
	return a.source.Watch(a.target(d), report)
}

func (a adapter[T]) Close() {
	a.source.Close()
	a.release()
}

// isNamedListener reports whether a connection to an address reaches a named listener of this node. As for
// announcements, it recognizes only loopback addresses and the listener's own address.
func (a *Agent) isNamedListener(to netip.AddrPort) bool {
	for _, address := range a.named.Addresses() {
		own, err := netip.ParseAddrPort(address)
		if err == nil && netutil.Reaches(to, own) {
			return true
		}
	}
	return false
}
