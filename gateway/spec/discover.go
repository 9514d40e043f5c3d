package spec

import (
	"cmp"
	"regexp"
	"strings"
)

// Discover names the service in another system whose instances are the destinations of a cluster.
type Discover struct {
	Kubernetes *KubernetesService `json:"kubernetes,omitzero" owner:"none" doc:"the EndpointSlices of a Kubernetes service"`
	DNS        *DNSService        `json:"dns,omitzero" owner:"none" doc:"the SRV records of a name"`
	Consul     *ConsulService     `json:"consul,omitzero" owner:"none" doc:"the instances of a service in Consul's catalog"`
	Scheme     string             `json:"scheme,omitzero" owner:"none" enum:"http|https" doc:"scheme of the instances; default: the one that the source reports, or else http"`
}

// KubernetesService selects one port of a Kubernetes service.
type KubernetesService struct {
	Namespace string `json:"namespace,omitzero" owner:"none" default:"default" doc:"its namespace"`
	Service   string `json:"service" owner:"none" required:"true" bare:"true" doc:"its name"`
	Port      string `json:"port,omitzero" owner:"none" doc:"name of the service's port, or number of the pods' port; may be omitted if the service has only one"`
}

// DNSService selects SRV records.
type DNSService struct {
	SRV string `json:"srv" owner:"none" required:"true" bare:"true" doc:"full name of the records, such as _http._tcp.orders.example.com"`
}

// ConsulService selects instances in Consul.
type ConsulService struct {
	Service    string `json:"service" owner:"none" required:"true" bare:"true" doc:"its name"`
	Tag        string `json:"tag,omitzero" owner:"none" doc:"only instances with this tag"`
	Datacenter string `json:"datacenter,omitzero" owner:"none" doc:"default: the Consul agent's datacenter"`
}

// Results of Discover.Source.
const (
	SourceKubernetes = "kubernetes"
	SourceDNS        = "dns"
	SourceConsul     = "consul"
)

// Source returns the name of the system that lists the instances.
func (d *Discover) Source() string {
	switch {
	case d.Kubernetes != nil:
		return SourceKubernetes
	case d.DNS != nil:
		return SourceDNS
	}
	return SourceConsul
}

// String names the source and the service. Equal texts mean equal lists of instances.
func (d *Discover) String() string {
	optional := func(name, value string) string {
		if value == "" {
			return ""
		}
		return " " + name + " " + value
	}
	switch k, c := d.Kubernetes, d.Consul; {
	case k != nil:
		return SourceKubernetes + " " + k.NamespaceOrDefault() + "/" + k.Service + optional("port", k.Port)
	case d.DNS != nil:
		return SourceDNS + " " + strings.ToLower(strings.TrimSuffix(d.DNS.SRV, "."))
	case c != nil:
		return SourceConsul + " " + c.Service + optional("tag", c.Tag) + optional("datacenter", c.Datacenter)
	}
	return ""
}

// NamespaceOrDefault returns the namespace. The default doesn't depend on the node, because any node may watch the service.
func (k *KubernetesService) NamespaceOrDefault() string { return cmp.Or(k.Namespace, "default") }

// The names become parts of URLs and queries.
var (
	kubernetesName = regexp.MustCompile(`^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?$`) // a label of RFC 1123
	srvName        = regexp.MustCompile(`^([\w-]{1,63}\.)*[\w-]{1,63}\.?$`)
	consulName     = regexp.MustCompile(`^\w[\w.-]{0,127}$`)
	consulTag      = regexp.MustCompile(`^[!-~]{1,128}$`)
)

// maxDNSName is the limit of RFC 1035, without the final dot.
const maxDNSName = 253

func (d *Discover) check(c *checks) {
	if c.exclusive(choice{SourceKubernetes, d.Kubernetes != nil}, choice{SourceDNS, d.DNS != nil}, choice{SourceConsul, d.Consul != nil}) == 0 {
		c.fault(SourceKubernetes, "is missing: give one of kubernetes, dns, consul")
	}
}

func (k *KubernetesService) check(c *checks) {
	const rule = "have up to 63 lower-case letters, digits and inner hyphens"
	c.matches("namespace", k.Namespace, kubernetesName, rule)
	c.matches("service", k.Service, kubernetesName, rule+"; the namespace and the port have their own fields")
	c.matches("port", k.Port, kubernetesName, rule)
}

func (d *DNSService) check(c *checks) {
	if len(strings.TrimSuffix(d.SRV, ".")) > maxDNSName {
		c.fault("srv", "is longer than %d characters", maxDNSName)
		return
	}
	c.matches("srv", d.SRV, srvName, "be a DNS name, such as _http._tcp.orders.example.com")
}

func (s *ConsulService) check(c *checks) {
	const rule = "have up to 128 letters, digits, underscores, dots and hyphens, and not begin with a dot or a hyphen"
	c.matches("service", s.Service, consulName, rule)
	c.matches("datacenter", s.Datacenter, consulName, rule)
	c.matches("tag", s.Tag, consulTag, "have up to 128 ASCII characters, without spaces")
}

// matches reports a fault if a field is set and doesn't match a pattern.
func (c *checks) matches(field, value string, pattern *regexp.Regexp, rule string) {
	if value != "" && !pattern.MatchString(value) {
		c.fault(field, "must %s", rule)
	}
}
