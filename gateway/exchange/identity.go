package exchange

import (
	"strings"
	"time"
)

// Identity describes an authenticated caller, with the content of its token or session. It is immutable, because many
// requests of the same caller share it.
type Identity struct {
	// Provider is the name of the provider in gateway/config/auth.
	Provider string
	// Subject is the claim sub.
	Subject string
	// Claims contains all claims, decoded as by encoding/json into an any, with numbers as json.Number.
	Claims map[string]any
	// Scopes are the caller's scopes, sorted and in lower case, without duplicates.
	Scopes []string
	// Expires is when the token or session expires.
	Expires time.Time
}

// Realm is a source of callers' names. Callers of different realms are different, even if their names are equal.
type Realm struct {
	// Kind is consumer, provider, forwardAuth or step. It is "" for a name that a program's middleware has set.
	Kind string
	// Name is the name of the provider, the service or the step, and Issuer is a provider's issuer other than its authority.
	Name, Issuer string
}

// Realm returns the realm of the caller, whose provider has an authority. A subject is only unique for its issuer (RFC 7519
// §4.1.2). A session may lack the claim iss, which then counts as the authority.
func (i *Identity) Realm(authority string) Realm {
	issuer, _ := i.Claims["iss"].(string)
	if strings.TrimSuffix(issuer, "/") == strings.TrimSuffix(authority, "/") {
		issuer = ""
	}
	return Realm{Kind: "provider", Name: i.Provider, Issuer: issuer}
}

// Claim returns a claim, or nil if there is none. A path such as realm_access.roles finds a claim within an object,
// unless there is a claim with exactly this name. The names in a path may contain dots themselves, as URLs do.
func (i *Identity) Claim(name string) any {
	if value, ok := i.Claims[name]; ok {
		return value
	}
	return claimAt(i.Claims, name)
}

// claimAt tries each dot of path as the end of a member's name, the first one first. It visits no object twice.
func claimAt(object map[string]any, path string) any {
	for end := range len(path) {
		if path[end] != '.' {
			continue
		}
		if inner, ok := object[path[:end]].(map[string]any); ok {
			if value := claimAt(inner, path[end+1:]); value != nil {
				return value
			}
		}
	}
	return object[path]
}
