package gatewayapi

import (
	"encoding/json"

	"grapevine/agent/kubernetes/kuberoutes"
)

const group = "gateway.networking.k8s.io"

var (
	classes      = newKind[gatewayClass]("GatewayClass", "gatewayclasses", "v1beta1")
	gateways     = newKind[gateway]("Gateway", "gateways", "v1beta1")
	listenerSets = newKind[listenerSet]("ListenerSet", "listenersets")
	grants       = newKind[referenceGrant]("ReferenceGrant", "referencegrants", "v1beta1", "v1alpha2")
	tlsPolicies  = newKind[backendTLSPolicy]("BackendTLSPolicy", "backendtlspolicies", "v1alpha3")
	httpRoutes   = newKind[route]("HTTPRoute", "httproutes", "v1beta1")
	grpcRoutes   = newKind[route]("GRPCRoute", "grpcroutes", "v1alpha2")

	routeKinds = []*kuberoutes.Kind{
		httpRoutes, grpcRoutes,
		newKind[route]("TLSRoute", "tlsroutes", "v1alpha3", "v1alpha2"),
		newKind[route]("TCPRoute", "tcproutes", "v1alpha2"), newKind[route]("UDPRoute", "udproutes", "v1alpha2"),
	}
)

// Kinds are the kinds that Translate reads, besides the kinds of the core API.
var Kinds = append([]*kuberoutes.Kind{classes, gateways, listenerSets, grants, tlsPolicies}, routeKinds...)

func newKind[T any](name, resource string, older ...string) *kuberoutes.Kind {
	return &kuberoutes.Kind{
		Name: name, APIVersion: group + "/v1", Resource: resource, Global: name == "GatewayClass", Older: older,
		New: func() kuberoutes.Object { return any(new(T)).(kuberoutes.Object) },
	}
}

// The types below have the fields that are used. An absent field has the default of the specification, because manifest
// files have not passed the API server.

type gatewayClass struct {
	kuberoutes.Head
	Spec struct {
		ControllerName string
		ParametersRef  *reference
	}
	Status classStatus
}

type gateway struct {
	kuberoutes.Head
	Spec struct {
		GatewayClassName string
		Listeners        []listenerSpec
		Addresses        []address
		Infrastructure   struct {
			ParametersRef *reference
			Annotations   map[string]string
		}
		AllowedListeners struct{ Namespaces namespaces }
		TLS              struct {
			Backend  struct{ ClientCertificateRef *reference }
			Frontend struct {
				Default frontendTLS
				PerPort []struct {
					Port int
					TLS  frontendTLS
				}
			}
		}
	}
	Status gatewayStatus
}

type frontendTLS struct{ Validation *validation }

type validation struct {
	CACertificateRefs []reference
	Mode              string
}

type listenerSet struct {
	kuberoutes.Head
	Spec struct {
		ParentRef reference
		Listeners []listenerSpec
	}
	Status gatewayStatus
}

type listenerSpec struct {
	Name, Hostname, Protocol string
	Port                     int
	TLS                      struct {
		Mode            string
		CertificateRefs []reference
		Options         map[string]string
	}
	AllowedRoutes struct {
		Namespaces namespaces
		Kinds      []reference
	}
}

// namespaces selects namespaces.
type namespaces struct {
	From     string
	Selector *labelSelector
}

type labelSelector struct {
	MatchLabels      map[string]string
	MatchExpressions []struct {
		Key, Operator string
		Values        []string
	}
}

// reference has the fields of all kinds of references.
type reference struct {
	Group       *string `json:"group,omitempty"` // "" is the core API
	Kind        string  `json:"kind,omitempty"`
	Namespace   string  `json:"namespace,omitempty"`
	Name        string  `json:"name,omitempty"`
	SectionName string  `json:"sectionName,omitempty"`
	Port        int     `json:"port,omitempty"`
}

type referenceGrant struct {
	kuberoutes.Head
	Spec struct{ From, To []reference }
}

type backendTLSPolicy struct {
	kuberoutes.Head
	Spec struct {
		TargetRefs []reference
		Validation struct {
			CACertificateRefs                 []reference
			WellKnownCACertificates, Hostname string
			SubjectAltNames                   []struct{ Hostname, URI string }
		}
		Options map[string]string
	}
	Status policyStatus
}

// route is a route of any kind.
type route struct {
	kuberoutes.Head
	Spec struct {
		ParentRefs []reference
		Hostnames  []string
		Rules      []rule
	}
	Status routeStatus
}

type rule struct {
	Matches                   []match
	Filters                   []filter
	BackendRefs               []backendRef
	Timeouts                  *struct{ Request, BackendRequest string }
	Retry, SessionPersistence *struct{}
}

type backendRef struct {
	reference
	Weight  *int
	Filters []filter
}

type match struct {
	Path                 struct{ Type, Value string }
	Method               method
	Headers, QueryParams []namedValue
}

// method is the name of an HTTP method, or the condition on a gRPC method.
type method struct {
	http string
	grpc *grpcMethod
}

type grpcMethod struct{ Type, Service, Method string }

// UnmarshalJSON implements json.Unmarshaler.
func (m *method) UnmarshalJSON(data []byte) error {
	if data[0] == '"' {
		return json.Unmarshal(data, &m.http)
	}
	return json.Unmarshal(data, &m.grpc)
}

type namedValue struct{ Type, Name, Value string }

type filter struct {
	Type                                          string
	RequestHeaderModifier, ResponseHeaderModifier *headerModifier
	RequestRedirect, URLRewrite                   *urlChange
	RequestMirror                                 *requestMirror
	CORS                                          *corsFilter
	ExtensionRef                                  *reference
}

type headerModifier struct {
	Set, Add []namedValue
	Remove   []string
}

type urlChange struct {
	Scheme, Hostname string
	Port, StatusCode int
	Path             struct{ Type, ReplaceFullPath, ReplacePrefixMatch string }
}

type requestMirror struct {
	BackendRef reference
	Percent    *int
	Fraction   *struct{ Numerator, Denominator int }
}

type corsFilter struct {
	AllowOrigins, AllowMethods, AllowHeaders, ExposeHeaders []string
	AllowCredentials                                        bool
	MaxAge                                                  int
}
