package openapi

import (
	"maps"
	"slices"
	"strings"

	"grapevine/gateway/spec"
)

// Access is what the gateway requires from the callers of an operation.
type Access struct {
	Provider    string // of the required token; "" if none is required
	Claims      []spec.Claim
	Credentials *spec.Credentials // nil: none
}

// security copies a service's security requirements, and the schemes that they name.
func (c *copier) security(requirements []any) []any {
	copied := []any{}
	for _, requirement := range requirements {
		renamed := object{}
		for name, scopes := range asObject(requirement) {
			ref := c.reference(componentsRef + "securitySchemes/" + name)
			renamed[ref[strings.LastIndexByte(ref, '/')+1:]] = scopes
		}
		copied = append(copied, renamed)
	}
	return copied
}

// secure adds the requirements of the gateway to those that an operation already has.
func secure(merged, operation object, a Access) {
	schemes := child(child(merged, "components"), "securitySchemes")
	requirements := asList(operation["security"])
	if a.Provider != "" {
		// A request has one Authorization header, so the gateway's scheme replaces the service's schemes for it.
		for _, requirement := range requirements {
			maps.DeleteFunc(asObject(requirement), func(name string, _ any) bool {
				scheme, known := schemes[name].(encoded)
				return !known || scheme.usesAuthorization
			})
		}
		name := "token-" + a.Provider
		schemes[name] = object{"type": "http", "scheme": "bearer", "bearerFormat": "JWT"}
		requirements = requireOneOf(requirements, []string{name}, requiredScopes(a.Claims))
	}
	if a.Credentials != nil {
		requirements = requireOneOf(requirements, credentialSchemes(schemes, a.Credentials), []string{})
	}
	if len(a.Claims) > 0 {
		operation["x-required-claims"] = a.Claims
	}
	if len(requirements) > 0 {
		operation["security"] = requirements
	}
}

func usesAuthorization(scheme object) bool {
	return asText(scheme["type"]) != "apiKey" || strings.EqualFold(asText(scheme["name"]), "Authorization")
}

// requireOneOf combines each of the alternative requirements with each of the schemes.
func requireOneOf(requirements []any, schemes, scopes []string) (combined []any) {
	if len(requirements) == 0 {
		requirements = []any{object{}}
	}
	seen := map[string]bool{}
	for _, requirement := range requirements {
		for _, scheme := range schemes {
			both := maps.Clone(asObject(requirement))
			both[scheme] = scopes
			if text := string(encode(both)); !seen[text] {
				combined, seen[text] = append(combined, both), true
			}
		}
	}
	return combined
}

func requiredScopes(claims []spec.Claim) []string {
	scopes := []string{}
	for _, claim := range claims {
		if (claim.Type == "scope" || claim.Type == "scp") && claim.Value != "" && !slices.Contains(scopes, claim.Value) {
			scopes = append(scopes, claim.Value)
		}
	}
	return scopes
}

// credentialSchemes adds a scheme for each way to send credentials, and returns their names.
func credentialSchemes(schemes object, c *spec.Credentials) (names []string) {
	add := func(name string, scheme object) { schemes[name], names = scheme, append(names, name) }
	if key := c.APIKey; key != nil {
		switch header, scheme := key.HeaderName(), strings.ToLower(key.Scheme); {
		case scheme == "":
			add("header-"+header, object{"type": "apiKey", "in": "header", "name": header})
		case strings.EqualFold(header, "Authorization"):
			add("key-"+scheme, object{"type": "http", "scheme": scheme})
		default:
			add("header-"+header+"-"+scheme, object{"type": "apiKey", "in": "header", "name": header, "description": key.Scheme + " KEY"})
		}
		if key.Query != "" {
			add("query-"+key.Query, object{"type": "apiKey", "in": "query", "name": key.Query})
		}
	}
	if c.Basic {
		add("basic", object{"type": "http", "scheme": "basic"})
	}
	return names
}
