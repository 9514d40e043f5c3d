package ingress

import (
	"cmp"

	"grapevine/agent/kubernetes/kuberoutes"
)

// The kinds of networking.k8s.io.
var (
	Ingresses = &kuberoutes.Kind{Name: "Ingress", APIVersion: "networking.k8s.io/v1", Resource: "ingresses", New: func() kuberoutes.Object { return new(Ingress) }}
	Classes   = &kuberoutes.Kind{Name: "IngressClass", APIVersion: "networking.k8s.io/v1", Resource: "ingressclasses", Global: true, New: func() kuberoutes.Object { return new(Class) }}
)

// Kinds are the kinds that Translate reads, besides the kinds of the core API.
var Kinds = []*kuberoutes.Kind{Ingresses, Classes}

// Class is an IngressClass.
type Class struct {
	kuberoutes.Head
	Spec struct{ Controller string }
}

// Controller implements kuberoutes.Class.
func (c *Class) Controller() string { return c.Spec.Controller }

// Ingress is an Ingress.
type Ingress struct {
	kuberoutes.Head
	Spec struct {
		IngressClassName string
		DefaultBackend   *backend
		TLS              []struct {
			Hosts      []string
			SecretName string
		}
		Rules []struct {
			Host string
			HTTP struct {
				Paths []struct {
					Path, PathType string
					Backend        backend
				}
			}
		}
	}
	Status status
}

// ClassName returns the name of the IngressClass, or "" for the default one.
func (i *Ingress) ClassName() string {
	return cmp.Or(i.Spec.IngressClassName, i.Metadata.Annotations["kubernetes.io/ingress.class"])
}

type backend struct {
	Service struct {
		Name string
		Port struct {
			Name   string
			Number int
		}
	}
}

type status struct {
	LoadBalancer struct {
		Ingress []address `json:"ingress,omitempty"`
	} `json:"loadBalancer"`
}

type address struct {
	IP       string `json:"ip,omitempty"`
	Hostname string `json:"hostname,omitempty"`
}
