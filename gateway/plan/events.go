package plan

import (
	"grapevine/gateway/spec"
	"grapevine/internal/base/userinput"
	"grapevine/internal/base/xslices"
)

// eventsKey is the key of the section whose webhooks refer to secrets and certificate authorities.
const eventsKey = configPrefix + "events"

// eventsFaults returns a fault for each secret and authority of a webhook that is missing, and for each secret URL that
// is invalid.
func (p *planner) eventsFaults(section *spec.Events) (faults spec.Faults) {
	if p.Secrets == nil {
		return nil
	}
	for name, hook := range xslices.ByKey(section.Webhooks) {
		field := "webhooks." + string(name) + "."
		secrets := map[string]spec.SecretRef{field + "url": hook.URL.Secret(), field + "secret": hook.Secret}
		for header, secret := range hook.Headers {
			secrets[field+"headers."+string(header)] = secret
		}
		faults = append(faults, p.secretFaults(eventsKey, secrets)...)
		faults = append(faults, p.authorityFaults(eventsKey, field+"ca", hook.CA)...)
		if hook.URL.Secret() == "" {
			continue
		}
		if material, problem := p.material(spec.TLSRef(hook.URL)); problem == "" {
			if err := spec.CheckSecretURL([]byte(userinput.SecretText(material.PEM))); err != nil {
				faults = append(faults, valueFault(eventsKey, field+"url", hook.URL, err.Error()))
			}
		}
	}
	return faults
}
