package plan

import (
	"bytes"
	"cmp"
	"reflect"
	"strings"
	"time"

	"grapevine/gateway/certs"
	"grapevine/gateway/exchange"
	"grapevine/gateway/spec"
	"grapevine/internal/base/xslices"
)

// Settings holds the sections under gateway/config/ that the table uses.
type Settings struct {
	// Access is nil if the section is invalid. Then no route may be served.
	Access   *spec.Access
	Timeouts spec.Timeouts
	Ready    spec.Ready
	Headers  spec.Headers
	HTTPS    spec.HTTPS
	Logging  spec.Logging
	Identity IdentitySettings
	Edge     spec.Edge
	Events   spec.Events
	CORS     *spec.CORS    // nil: none
	ACME     *spec.ACME    // nil: none
	Tenancy  *spec.Tenancy // nil if missing or disabled
	Tracing  *spec.Tracing // nil if missing or disabled
	Auth     *spec.Auth    // nil: none, or not valid

	// ErrorPages is nil if there are none. ErrorPagesLayer is the layer of the section.
	ErrorPages      *spec.ErrorPages
	ErrorPagesLayer string
	SecurityHeaders *spec.SecurityHeaders // nil: none

	// TenancyBroken is true if the section gateway/config/tenancy is invalid. No older version is used, because an
	// older version could assign a tenant's requests to another tenant.
	TenancyBroken bool
	// authUnclear means that Auth is invalid, and may have been meant to require a token from all routes.
	authUnclear bool
	announce    spec.Announce

	Compression *spec.Compression // nil: none

	// Defaults is nil if there are none. The clusters of a plan keep their policies as written, because access rules depend
	// on who has defined a cluster. Only live clusters have the defaults applied.
	Defaults *spec.Defaults

	Listeners map[spec.ListenerName]Listener // nil: none

	OpenAPI      *spec.OpenAPI // nil: none
	OpenAPIRoute *Route        // serves the merged document; nil if that is disabled
}

// SameForRoutes reports whether the sections give routes and clusters the same settings as the sections of before do.
func (p *Plan) SameForRoutes(before *Plan) bool {
	if p.Settings == before.Settings {
		return true
	}
	return reflect.DeepEqual(p.Settings.ofRoutes(), before.Settings.ofRoutes()) && bytes.Equal(p.SigningKey(), before.SigningKey())
}

// ofRoutes returns the settings that routes and clusters depend on: a copy of s in which the other fields are cleared. A change of a
// new field therefore rebuilds all routes, until the field is cleared here.
func (s Settings) ofRoutes() Settings {
	s.ACME = nil
	s.announce = spec.Announce{}
	s.Defaults = nil // the compiler finds the routes that they affect
	s.Edge = spec.Edge{}
	s.Events = spec.Events{}
	s.Headers = spec.Headers{}
	s.Listeners = nil
	s.Logging = spec.Logging{}
	s.OpenAPI, s.OpenAPIRoute = nil, nil
	s.Ready = spec.Ready{}
	s.Tracing = nil
	return s
}

// SigningKey returns the key for the signed identity of callers, or nil.
func (p *Plan) SigningKey() []byte {
	if signed := p.Settings.Identity.Signed; signed != nil {
		return p.Material(signed.Key)
	}
	return nil
}

// sectionOf returns the entry of sections for a key under gateway/config/, or nil if the key is no known section.
func sectionOf(key string) section {
	if name, is := strings.CutPrefix(key, configPrefix); is {
		return sections[name]
	}
	return nil
}

// validateSection returns the result for a key under gateway/config/, or nil if neither the store nor the static file has it.
func (p *planner) validateSection(key string) *Result {
	v := &Result{}
	row := sectionOf(key)
	static, inFile := p.Static.Config[IDOf(key)]
	switch current := p.versionEdit.Get(key); {
	case current == nil && !inFile:
		return nil
	case row == nil:
		return cmp.Or(p.validateUnknown(key), &Result{Faults: spec.Faults{{Key: key, Problem: unsupported}}})
	case current == nil:
		v.Faults = row.faults(p, LayerStatic, static.Value)
	default:
		p.validateKey(key, v, func(version *Version) spec.Faults { return row.faults(p, LayerOperator, version.Value) })
		if v.Quarantined && !row.servesOlder() {
			v.Good = nil
			v.Last = nil
			v.Notices = nil
		}
	}
	return v
}

// readSettings returns the sections of the file, replaced by the operators' sections.
func (p *planner) readSettings() *Settings {
	s := &Settings{Access: &spec.Access{}, Listeners: p.readListeners()}
	for name, section := range p.Static.Config {
		if row := sections[name]; row != nil {
			row.set(s, section.Value)
		}
	}
	for key, v := range p.resultEdit.Under(configPrefix) {
		switch row := sectionOf(key); {
		case row == nil:
		case v.Good != nil:
			row.set(s, v.Good.Value)
			if key == ErrorPagesKey {
				s.ErrorPagesLayer = LayerOperator
			}
		case v.Quarantined:
			row.setInvalid(p, s, p.versionEdit.Get(key).Value)
		}
	}
	return s
}

const (
	httpsKey   = configPrefix + "https"
	authKey    = configPrefix + "auth"
	edgeKey    = configPrefix + "edge"
	tracingKey = configPrefix + "tracing"
)

func (p *planner) edgeFaults(section *spec.Edge) spec.Faults {
	return p.rateFaults(edgeKey, "rate", section.Rate)
}

func (p *planner) httpsFaults(section *spec.HTTPS) spec.Faults {
	if section.ClientCertificates == nil {
		return nil
	}
	return p.authorityFaults(httpsKey, "clientCertificates.ca", section.ClientCertificates.CA)
}

func (p *planner) authFaults(section *spec.Auth) spec.Faults {
	if p.Secrets == nil { // a gateway outside an agent can get the keys from the store
		return nil
	}
	faults := p.secretFaults(authKey, clientSecrets(section))
	for name, provider := range xslices.ByKey(section.Providers) {
		faults = append(faults, p.authorityFaults(authKey, "providers."+string(name)+".ca", provider.CA)...)
		faults = append(faults, p.fixedKeyFaults(name, provider)...)
	}
	return faults
}

func (p *planner) tracingFaults(section *spec.Tracing) spec.Faults {
	if p.Secrets == nil {
		return nil
	}
	headers := map[string]spec.SecretRef{}
	for name, secret := range section.Headers {
		headers["headers."+string(name)] = secret
	}
	return append(p.secretFaults(tracingKey, headers), p.authorityFaults(tracingKey, "ca", section.CA)...)
}

// authorityFaults returns a fault if a field refers to certificate authorities that are missing or invalid.
func (p *planner) authorityFaults(key, field string, ref spec.TLSRef) spec.Faults {
	if ref == "" {
		return nil
	}
	material, problem := p.material(ref)
	if problem == "" {
		_, err := certs.Roots(material.PEM)
		if err == nil {
			return nil
		}
		problem = err.Error()
	}
	return spec.Faults{valueFault(key, field, ref, problem)}
}

// Bounds returns the time limits of one attempt to forward a request. The route's limits have precedence, then the limits in the
// cluster's policy, then gateway/config/timeouts, and then the built-in defaults.
func (s *Settings) Bounds(route *spec.Route, policy *spec.Cluster) exchange.Bounds {
	var clusterTimeout, connect spec.Duration
	if policy.Resilience != nil {
		clusterTimeout, connect = policy.Resilience.Timeout, policy.Resilience.ConnectTimeout
	}
	timeout := FirstSet(spec.DefaultTimeout, route.Timeout, clusterTimeout, s.Timeouts.Timeout)
	return exchange.Bounds{
		Timeout: min(timeout, FirstSet(timeout, s.Timeouts.Cap)), // a cap applies only if it is configured
		Idle:    FirstSet(spec.DefaultIdleTimeout, route.IdleTimeout, s.Timeouts.IdleTimeout),
		Connect: FirstSet(spec.DefaultConnect, connect, s.Timeouts.Connect),
	}
}

// FirstSet returns the first of the durations that is positive. If there is none, it returns the argument otherwise.
func FirstSet(otherwise time.Duration, durations ...spec.Duration) time.Duration {
	for _, d := range durations {
		if d > 0 {
			return time.Duration(d)
		}
	}
	return otherwise
}

// Grants returns the grants of gateway/config/announce. The caller must not modify them.
func (s *Settings) Grants() []spec.Grant { return s.announce.Grants }
