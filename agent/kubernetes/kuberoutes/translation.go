package kuberoutes

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"iter"
	"net/netip"
	"strings"
	"time"

	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
)

// Controller is the controller's default name in a GatewayClass or an IngressClass.
const Controller = "grapevine.example/gateway"

// HostOwner is a label of generated routes on the default listeners, with the namespace to which their host belongs.
const HostOwner = "hostOwner"

// Closed is a label of routes that respond with an error because their resource can't be served. Their description is the
// reason.
const Closed = plan.LabelClosed

// Operator is the owner of a host that only an operator's routes name. No namespace has this name.
const Operator = "(operator)"

// OwnersOfHosts returns the result of Input.HostOwners for the present routes of one address.
func OwnersOfHosts(routes iter.Seq[*spec.Route]) map[string]string {
	owners := map[string]string{}
	for r := range routes {
		owner := r.Labels[HostOwner]
		if r.ManagedBy != "" && owner != "" && len(r.Hosts) == 0 {
			owners[""] = owner
		}
		for _, host := range r.Hosts {
			if r.ManagedBy != "" && owner != "" {
				owners[string(host)] = owner
			}
			if r.ManagedBy == "" && owners[string(host)] == "" {
				owners[string(host)] = Operator
			}
		}
	}
	return owners
}

// Input is all that a translation depends on.
type Input struct {
	Objects Objects
	// Now is the time for conditions that change.
	Now time.Time
	// Addresses are the ranges from which each Gateway gets an address. Without any, Gateways share the published one.
	Addresses []netip.Prefix
	// TakenPorts are the ports that the node's own listeners have on all addresses, with the names of these listeners.
	TakenPorts map[int]string
	// Listening reports whether a node has opened a named listener. If it is nil, all count as open.
	Listening func(spec.ListenerName) bool
	// Published are the IP addresses or host names of the default listeners, for statuses.
	Published []string
	// PublishedService is the Service in front of the default listeners, or nil.
	PublishedService *Service
	// Binding is set while the classes of another Service are translated. Published, PublishedService, ControllerName and
	// HostOwners then refer to these classes.
	Binding Binding
	// Routes are the present routes of all listeners. Package translate derives HostOwners from it. It may be nil.
	Routes iter.Seq[*spec.Route]
	// ControllerName is the name in our classes; "" means Controller.
	ControllerName string
	// GatewayHosts is Output.GatewayHosts of the translation of Gateway API, as an input to the translation of Ingresses.
	GatewayHosts map[string]string
	// IngressHosts has the hosts that Ingresses are about to get, for the translation of Gateway API. Each has the metadata
	// of its oldest Ingress.
	IngressHosts map[string]*Metadata
	// HostOwners returns the present owners of hosts; "" stands for the rules without one. It may be nil.
	HostOwners func() map[string]string
	// Rejected contains why the gateway has rejected keys of an object. The object's status reports it, and its keys are
	// replaced by ones that respond with an error.
	Rejected map[Ref]string
	// Settings are the gateway's settings. They are zero in a preview.
	Settings Settings
}

// Settings are what a route's fields can refer to or override without naming it.
type Settings struct {
	Provider     spec.Name // for routes that name none
	TokenMode    string    // of that provider, for routes without their own
	TenantHeader string
}

// SettingsOf accepts nil for a section that is absent.
func SettingsOf(auth *spec.Auth, tenancy *spec.Tenancy) (s Settings) {
	if auth != nil && auth.Default() != "" {
		s.Provider = auth.Default()
		s.TokenMode = auth.Providers[s.Provider].Mode
	}
	if tenancy != nil {
		s.TenantHeader = tenancy.HeaderName()
	}
	return s
}

// DefaultAuth returns the check of tokens that the operator has set for all routes, or nil. A route with forwardAuth must
// spell it out, because the namespace's service would otherwise replace it.
func (s Settings) DefaultAuth() *spec.RouteAuth {
	if s.TokenMode != spec.ModeRequired && s.TokenMode != spec.ModeOptional {
		return nil
	}
	return &spec.RouteAuth{Provider: s.Provider, Mode: s.TokenMode}
}

// CheckAuthHeader returns an error if a namespace's service for authentication may not set the header.
func (s Settings) CheckAuthHeader(name string) error {
	if strings.EqualFold(name, s.TenantHeader) || strings.EqualFold(name, new(spec.Tenancy).HeaderName()) {
		return errors.New("would let the service choose any tenant; remove this header")
	}
	return nil
}

// Controller returns the name that our classes have.
func (in *Input) Controller() string { return cmp.Or(in.ControllerName, Controller) }

// Output is the result of a translation. A later translation may return the same pointers for what has not changed.
type Output struct {
	Keys     []Key
	Statuses []Status
	Events   []Event
	// GatewayHosts has the namespaces that own the hosts of Gateways on the default listeners; "" stands for the
	// routes without one.
	GatewayHosts map[string]string
	// Relaxations describe the protections that an administrator has switched off, each in one short sentence.
	Relaxations []string
	// Differences say where an Ingress lacks a default of ingress-nginx. Only the preview shows them.
	Differences []Event
}

// Key is a key that the store must have.
type Key struct {
	Key string // such as gateway/routes/ID
	// Value is a pointer to a type of package spec, with ManagedBy set. Its secrets are not encrypted yet. It is immutable.
	Value any
	Owner Ref
}

// Status is the status that an object must get. A translation returns it only if it differs from the present one.
type Status struct {
	Kind   *Kind
	Object Object
	Status any // encoded as JSON, it is the whole field status
}

// Event is a warning for the owner of an object. A translation returns it as long as it applies.
type Event struct {
	Kind            *Kind
	Object          Object
	Reason, Message string
}

// Warn adds an event.
func (out *Output) Warn(kind *Kind, o Object, reason, message string) {
	out.Events = append(out.Events, Event{kind, o, reason, message})
}

// ID returns the id of a generated key. It begins with as much of the parts as fits, and ends with their hash, so that
// no other parts have the same id.
func ID(parts ...string) string {
	const readable = 40 // ids have at most 63 characters
	sum := sha256.Sum256([]byte(strings.Join(parts, "\x00")))
	return Readable(strings.ToLower("k8s."+strings.Join(parts, ".")), readable) + "." + hex.EncodeToString(sum[:10])
}

// Readable returns the first n bytes of a text, after replacing the characters that an id can't have.
func Readable(text string, n int) string {
	text = strings.Map(func(r rune) rune {
		if 'a' <= r && r <= 'z' || '0' <= r && r <= '9' || r == '.' {
			return r
		}
		return '-'
	}, text)
	return text[:min(len(text), n)]
}
