package kuberoutes

import (
	"cmp"
	"fmt"
	"strings"

	"grapevine/gateway/spec"
)

const (
	// ClassService is the annotation that binds a GatewayClass or an IngressClass to a Service, as NAMESPACE/NAME.
	ClassService = "grapevine.example/service"
	// At follows our name in the controller of such a class, and precedes a name for the address. Earlier versions would
	// ignore the annotation, and must not take the class for theirs.
	At = "/at/"
)

// Binding connects the classes with one controller name to a Service. The zero value stands for the default listeners.
type Binding struct {
	Service string // as in the annotation
	// Listeners has the named listeners that take the places of http and https. It is empty if there is a Problem.
	Listeners map[spec.ListenerName][]spec.ListenerName
	Problem   string // why nothing is served, as a sentence
}

// Class is a GatewayClass or an IngressClass.
type Class interface {
	Object
	Controller() string
}

// Misbound returns why one of our classes must not be served at the address of this translation, or "".
func (in *Input) Misbound(c Class) string {
	switch {
	case c.Meta().Annotations[ClassService] == in.Binding.Service:
		return ""
	case in.Binding.Service == "":
		return fmt.Sprintf("Older controllers would publish a class with %s: create it again with a controller such as %s.", ClassService, in.Controller()+At+"internal")
	}
	return fmt.Sprintf("Classes with the same controller need the same annotation %s: %.200q.", ClassService, in.Binding.Service)
}

// Bind returns the input for the classes with a controller name, with the Service and the addresses that they have.
// taken has the users of named listeners, and gets the listeners of this Service.
func (in Input) Bind(controller, service string, taken map[spec.ListenerName]string) Input {
	bound := in
	bound.ControllerName = controller
	bound.Binding = Binding{Service: service}
	bound.Addresses, bound.TakenPorts = nil, nil
	bound.Published, bound.PublishedService = nil, nil
	namespace, name, _ := strings.Cut(service, "/")
	s := in.Objects.Service(namespace, name)
	if s == nil {
		bound.Binding.Problem = fmt.Sprintf("The Service %.200q doesn't exist: the annotation %s of the class must name one as NAMESPACE/NAME.", service, ClassService)
		return bound
	}
	bound.Binding.Listeners, bound.Binding.Problem = s.listeners(controller, taken)
	if bound.Binding.Problem == "" {
		bound.Published, bound.PublishedService = AddressesOf(nil, s), s
	}
	return bound
}

// listeners returns the fields Listeners and Problem of a Binding.
func (s *Service) listeners(controller string, taken map[spec.ListenerName]string) (map[spec.ListenerName][]spec.ListenerName, string) {
	all, ref := map[spec.ListenerName][]spec.ListenerName{}, RefOf(Services, s)
	for _, p := range s.Spec.Ports {
		scheme, name := p.Scheme(), p.Listener()
		user := fmt.Sprint(scheme, " of ", controller)
		switch {
		case scheme == "", taken[name] == user:
		case name == "":
			return nil, fmt.Sprintf("The targetPort of port %d of %s must be the name of a named listener, such as internal-%s.", p.Port, ref, scheme)
		case taken[name] != "":
			return nil, fmt.Sprintf("Port %d of %s needs a listener of its own: %s serves %s.", p.Port, ref, name, taken[name])
		default:
			taken[name] = user
			all[scheme] = append(all[scheme], name)
		}
	}
	if len(all) == 0 {
		return nil, fmt.Sprintf("%s needs a TCP port with the name http or https.", ref)
	}
	return all, ""
}

// Scheme returns http or https for a port that receives the requests of Gateways and Ingresses, or else "".
func (p ServicePort) Scheme() spec.ListenerName {
	if cmp.Or(p.Protocol, "TCP") != "TCP" {
		return ""
	}
	if name := spec.ListenerName(p.Name); name.IsDefault() {
		return name
	}
	return map[int]spec.ListenerName{80: spec.ListenerHTTP, 443: spec.ListenerHTTPS}[p.Port]
}

// Listener returns the named listener that the port leads to, or "".
func (p ServicePort) Listener() (name spec.ListenerName) {
	target, _ := p.TargetPort.(string)
	if name.UnmarshalText([]byte(target)) != nil || name.IsDefault() {
		return ""
	}
	return name
}
