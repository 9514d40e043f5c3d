package plan

import (
	"fmt"

	"grapevine/gateway/spec"
	"grapevine/internal/base/xslices"
)

// clientSecrets returns the client secrets of all providers. The keys of the map are the paths of the fields that
// refer to the secrets.
func clientSecrets(auth *spec.Auth) map[string]spec.SecretRef {
	secrets := map[string]spec.SecretRef{}
	for name, provider := range auth.Providers {
		if login := provider.Login; login != nil {
			secrets[fmt.Sprintf("providers.%s.login.clientSecret", name)] = login.ClientSecret
		}
		if introspection := provider.Introspection; introspection != nil {
			secrets[fmt.Sprintf("providers.%s.introspection.clientSecret", name)] = introspection.ClientSecret
		}
	}
	return secrets
}

// secretFaults returns a fault for each secret that is missing. The keys of secrets are the paths of the fields that
// refer to the secrets.
func (p *planner) secretFaults(key string, secrets map[string]spec.SecretRef) (faults spec.Faults) {
	for field, ref := range xslices.ByKey(secrets) {
		if ref == "" {
			continue
		}
		if _, problem := p.material(spec.TLSRef(ref)); problem != "" {
			faults = append(faults, valueFault(key, field, ref, problem))
		}
	}
	return faults
}

// loginFaults returns a fault if browsers can't log in at the provider of a route. tokenFaults reports a missing
// provider.
func (p *planner) loginFaults(key string, r *spec.Route) spec.Faults {
	if r.Auth == nil || !r.Auth.Login {
		return nil
	}
	name, problem := p.provider(string(r.Auth.Provider))
	if problem != "" || p.Settings.Auth.Providers[spec.Name(name)].Login != nil {
		return nil
	}
	return spec.Faults{{Key: key, Field: "auth.login", Problem: fmt.Sprintf("needs providers.%s.login in gateway/config/auth", name)}}
}
