package kuberoutes

import (
	"cmp"
	"encoding/json"
	"maps"
	"regexp"
	"slices"
)

// The kinds of the core API that translations read.
var (
	Namespaces = &Kind{Name: "Namespace", APIVersion: "v1", Resource: "namespaces", Global: true, New: func() Object { return new(Head) }}
	Services   = &Kind{Name: "Service", APIVersion: "v1", Resource: "services", New: func() Object { return new(Service) }}
	Secrets    = &Kind{Name: "Secret", APIVersion: "v1", Resource: "secrets", New: func() Object { return new(Secret) }}
	ConfigMaps = &Kind{Name: "ConfigMap", APIVersion: "v1", Resource: "configmaps", New: func() Object { return new(ConfigMap) }}
)

// Service is a Service.
type Service struct {
	Head
	Spec struct {
		Type, ExternalName string
		ClusterIP          string
		ExternalIPs        []string
		Ports              []ServicePort
	}
	Status struct {
		LoadBalancer struct {
			Ingress []struct{ IP, Hostname string }
		}
	}
}

// ServicePort is a port of a Service. Its Name is also the name of the port in the EndpointSlices.
type ServicePort struct {
	Name, Protocol, AppProtocol string
	Port                        int
	TargetPort                  any // a number or a name
}

// Secret is a Secret.
type Secret struct {
	Head
	Type string
	Data Used[[]byte]
}

// ConfigMap is a ConfigMap.
type ConfigMap struct {
	Head
	Data Used[string]
}

// Used is the data of a Secret or a ConfigMap without the keys that no translation reads. So a node doesn't keep other
// programs' credentials in memory.
type Used[T any] map[string]T

var usedKeys = []string{"tls.crt", "tls.key", "ca.crt", "ca.crl", "auth"}

// PasswordHash matches the beginning of the hashes that basic authentication accepts. Such a value is kept under any key.
var PasswordHash = regexp.MustCompile(`^(\$2[aby]\$|\$apr1\$|\{SHA\})`)

// UnmarshalJSON implements json.Unmarshaler.
func (u *Used[T]) UnmarshalJSON(data []byte) error {
	err := json.Unmarshal(data, (*map[string]T)(u))
	maps.DeleteFunc(*u, func(key string, value T) bool {
		secret, isSecret := any(value).([]byte)
		if key == "route" && !isSecret {
			return false
		}
		return !slices.Contains(usedKeys, key) && !PasswordHash.Match(secret)
	})
	return err
}

// Service returns nil if there is none.
func (all Objects) Service(namespace, name string) *Service {
	return Get[*Service](all, Services, namespace, name)
}

// TCPPort returns the port with a name, or with a number if the name is empty. It returns nil if there is none.
func (s *Service) TCPPort(name string, number int) *ServicePort {
	for i, p := range s.Spec.Ports {
		matches := (name != "" && p.Name == name) || (name == "" && p.Port == number)
		if matches && cmp.Or(p.Protocol, "TCP") == "TCP" {
			return &s.Spec.Ports[i]
		}
	}
	return nil
}
