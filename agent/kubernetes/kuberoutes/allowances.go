package kuberoutes

import (
	"regexp"
	"slices"
	"strconv"
	"strings"

	"grapevine/gateway/auth/requirement"
	"grapevine/gateway/spec"
)

const (
	// Allow is the annotation of a class that lists what all its namespaces may do, with commas.
	Allow = "grapevine.example/allow"
	// AllowNamespaces is the annotation that lists the other namespaces that may use an object, or has *.
	AllowNamespaces = "grapevine.example/allow-namespaces"
)

// The words of Allow.
const (
	ExternalName  = "externalName"
	ForeignAuth   = "authURLAcrossNamespaces"
	UnverifiedTLS = "unverifiedTLS"
)

// ServiceHost matches the DNS name of a Service. Its groups are the name and the namespace.
var ServiceHost = regexp.MustCompile(`^([a-z0-9-]+)\.([a-z0-9-]+)\.svc(\.cluster\.local)?\.?$`)

// Words splits the list in an annotation.
func Words(text string) []string {
	return strings.FieldsFunc(text, func(r rune) bool { return r == ',' || r == ' ' || r == '\n' || r == '\t' })
}

// Grants reports whether the annotation AllowNamespaces of an object covers a namespace.
func Grants(o Object, namespace string) bool {
	list := Words(o.Meta().Annotations[AllowNamespaces])
	return slices.Contains(list, namespace) || slices.Contains(list, "*")
}

// Reach gives a cluster an address that a namespace has chosen.
func Reach(c *spec.Cluster, scheme, address string) {
	c.Destinations, c.RefuseLocal = map[spec.DestinationID]spec.Destination{"external": {Address: spec.Address(scheme + "://" + address)}}, true
}

// StatePort lets requirements recognize the port of an authentication service, which its cluster knows only by name.
func StatePort(c *spec.Cluster, port ServicePort) {
	if port.Name != "" {
		c.Labels = map[string]string{requirement.ServicePortLabel: strconv.Itoa(port.Port)}
	}
}
