package plan

import "grapevine/gateway/spec"

// sections describes each section, which is a key below gateway/config/, by its name. If the store's value of a section is invalid,
// its last good version is served, and without one the static file's section. Where such a fallback could admit too much, the
// section's row prevents it with onlyCurrent or ifInvalid.
var sections = map[string]section{
	"access": row[spec.Access]{
		store:     func(s *Settings, v *spec.Access) { s.Access = v },
		ifInvalid: func(_ *planner, s *Settings, _ *spec.Access) { s.Access = nil },
	},
	"acme":     row[spec.ACME]{store: func(s *Settings, v *spec.ACME) { s.ACME = v }, references: (*planner).dnsProviderFaults},
	"announce": row[spec.Announce]{store: func(s *Settings, v *spec.Announce) { s.announce = *v }},
	"auth": row[spec.Auth]{
		store:       func(s *Settings, v *spec.Auth) { s.Auth = v },
		references:  (*planner).authFaults,
		onlyCurrent: true, // an older version may trust a provider that was removed
		ifInvalid: func(p *planner, s *Settings, _ *spec.Auth) {
			s.Auth = nil
			s.authUnclear = mayRequireTokens(p.versionEdit.Get(authKey).Value, p.resultEdit.Get(authKey).Faults)
		},
	},
	"compression": row[spec.Compression]{store: func(s *Settings, v *spec.Compression) { s.Compression = v }},
	"cors": row[spec.CORS]{
		store:     func(s *Settings, v *spec.CORS) { s.CORS = v },
		ifInvalid: func(_ *planner, s *Settings, _ *spec.CORS) { s.CORS = nil }, // the file may allow more origins
	},
	"defaults": row[spec.Defaults]{store: func(s *Settings, v *spec.Defaults) { s.Defaults = v }},
	"edge":     row[spec.Edge]{store: func(s *Settings, v *spec.Edge) { s.Edge = *v }, references: (*planner).edgeFaults},
	"errorPages": row[spec.ErrorPages]{
		store: func(s *Settings, v *spec.ErrorPages) { s.ErrorPages = v },
		files: func(p *planner, v *spec.ErrorPages) spec.Faults { return p.pageFaults(ErrorPagesKey, "", v) },
	},
	"events": row[spec.Events]{store: func(s *Settings, v *spec.Events) { s.Events = *v }, references: (*planner).eventsFaults},
	"headers": row[spec.Headers]{
		store:     func(s *Settings, v *spec.Headers) { s.Headers = *v },
		ifInvalid: func(_ *planner, s *Settings, _ *spec.Headers) { s.Headers = spec.Headers{} }, // trust no proxy
	},
	"https": row[spec.HTTPS]{
		store:      func(s *Settings, v *spec.HTTPS) { s.HTTPS = *v },
		references: (*planner).httpsFaults,
		// The file may not require certificates. If their authorities are missing, all clients that need one are refused.
		ifInvalid: func(_ *planner, s *Settings, v *spec.HTTPS) {
			if v != nil {
				s.HTTPS = *v
			}
		},
	},
	"identity": row[spec.Identity]{
		store:      func(s *Settings, v *spec.Identity) { s.Identity = IdentitySettings{Identity: *v} },
		references: (*planner).signedFaults,
		ifInvalid: func(p *planner, s *Settings, _ *spec.Identity) {
			s.Identity = p.faultyIdentity(IdentityKey, s.Identity)
		},
	},
	"logging": row[spec.Logging]{store: func(s *Settings, v *spec.Logging) { s.Logging = *v }},
	"openapi": row[spec.OpenAPI]{
		store:     func(s *Settings, v *spec.OpenAPI) { s.OpenAPI = v },
		ifInvalid: func(_ *planner, s *Settings, _ *spec.OpenAPI) { s.OpenAPI = nil }, // the file may require no token
	},
	"ready":           row[spec.Ready]{store: func(s *Settings, v *spec.Ready) { s.Ready = *v }},
	"securityHeaders": row[spec.SecurityHeaders]{store: func(s *Settings, v *spec.SecurityHeaders) { s.SecurityHeaders = v }},
	"tenancy": row[spec.Tenancy]{
		store:       func(s *Settings, v *spec.Tenancy) { s.Tenancy = ifEnabled(v) },
		onlyCurrent: true, // an older version could assign a tenant's requests to another tenant
		ifInvalid:   func(_ *planner, s *Settings, _ *spec.Tenancy) { s.Tenancy, s.TenancyBroken = nil, true },
	},
	"timeouts": row[spec.Timeouts]{store: func(s *Settings, v *spec.Timeouts) { s.Timeouts = *v }},
	"tracing": row[spec.Tracing]{
		store:      func(s *Settings, v *spec.Tracing) { s.Tracing = ifEnabled(v) },
		references: (*planner).tracingFaults,
	},
}

// row describes a section whose value is a T. Only store is required.
type row[T any] struct {
	// store puts a valid value into the settings.
	store func(*Settings, *T)
	// references returns the faults that depend on secrets, certificates or rate limits.
	references func(*planner, *T) spec.Faults
	// files returns the faults that depend on the directories from which an operator's value may read.
	files func(*planner, *T) spec.Faults
	// onlyCurrent keeps the last good version from being served.
	onlyCurrent bool
	// ifInvalid overwrites the file's section in the settings if the store's section has no version that can be served. It gets the
	// readable part of the invalid value, or nil.
	ifInvalid func(*planner, *Settings, *T)
}

// section is a row without its type parameter, so that all rows fit in one map.
type section interface {
	set(s *Settings, value any)                             // calls store
	setInvalid(p *planner, s *Settings, value any)          // calls ifInvalid
	faults(p *planner, layer string, value any) spec.Faults // returns the faults from references and files
	refers() bool                                           // the section can refer to other keys
	servesOlder() bool                                      // its last good version may be served
}

func (r row[T]) refers() bool      { return r.references != nil }
func (r row[T]) servesOlder() bool { return !r.onlyCurrent }

func (r row[T]) set(s *Settings, value any) {
	if v, _ := value.(*T); v != nil {
		r.store(s, v)
	}
}

func (r row[T]) setInvalid(p *planner, s *Settings, value any) {
	v, _ := value.(*T)
	if r.ifInvalid != nil {
		r.ifInvalid(p, s, v)
	}
}

func (r row[T]) faults(p *planner, layer string, value any) (faults spec.Faults) {
	v, _ := value.(*T)
	if v != nil && r.references != nil {
		faults = r.references(p, v)
	}
	if v != nil && r.files != nil && layer == LayerOperator {
		faults = append(faults, r.files(p, v)...)
	}
	return faults
}

// ifEnabled returns section if it is enabled, and otherwise nil.
func ifEnabled[T interface{ IsEnabled() bool }](section T) (enabled T) {
	if section.IsEnabled() {
		return section
	}
	return enabled
}
