package requirement

import (
	"cmp"
	"strings"

	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
)

// The Kubernetes controller turns the URL of an authentication service into a cluster and a Host header. An Ingress can set that
// header itself, so it only counts together with the cluster's destinations.

// ServicePortLabel is the label in which the controller states the number of the Service's port that a cluster discovers by name.
const ServicePortLabel = "service-port"

// originOf returns SCHEME://host if that is where a cluster sends all requests, and otherwise "". c may be nil.
func originOf(c *plan.Cluster, host string) string {
	if c == nil || host == "" {
		return ""
	}
	for _, scheme := range []string{"http", "https"} {
		var origin spec.Address
		if origin.UnmarshalText([]byte(scheme+"://"+host)) == nil && leadsOnlyTo(c, origin) {
			return string(origin)
		}
	}
	return ""
}

func leadsOnlyTo(c *plan.Cluster, origin spec.Address) bool {
	if tls := c.Policy.TLS; tls != nil && tls.ServerName != "" && string(tls.ServerName) != origin.Hostname() {
		return false
	}
	if c.Policy.Discover != nil {
		return discovers(c.Policy, origin)
	}
	for _, d := range c.Destinations {
		if d.Address != origin {
			return false
		}
	}
	return len(c.Destinations) > 0 && c.Layer != plan.LayerAnnounced // the next instance may have any address
}

// discovers reports whether a cluster has the instances of the Kubernetes Service and the port that origin names.
func discovers(c *spec.Cluster, origin spec.Address) bool {
	service := c.Discover.Kubernetes
	if service == nil || cmp.Or(c.Discover.Scheme, "http") != origin.URL().Scheme {
		return false
	}
	name := strings.TrimSuffix(strings.TrimSuffix(origin.Hostname(), "."), ".cluster.local")
	hasPort := service.Port == "" || strings.HasSuffix(origin.Endpoint(), ":"+c.Labels[ServicePortLabel])
	return hasPort && name == service.Service+"."+cmp.Or(service.Namespace, "default")+".svc"
}
