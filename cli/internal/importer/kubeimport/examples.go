package kubeimport

import (
	"grapevine/agent/kubernetes/kuberoutes"
	"grapevine/cli/internal/importer"
	"grapevine/gateway/spec"
)

// addExamples defines the operator's providers and policies that filters name. Without them, the file would be invalid.
func (r *reader) addExamples(keys []kuberoutes.Key) {
	var auth spec.Auth
	for _, key := range keys {
		if key.Owner.Kind == "Ingress" { // it has its own policies
			continue
		}
		for _, use := range spec.NameUses(key.Value, spec.RefersToProvider, spec.RefersToPolicy) {
			if use.Kind == spec.RefersToProvider {
				importer.Put(&auth.Providers, spec.Name(use.Name), &spec.Provider{Authority: "https://example.invalid", Audience: "example", Login: &spec.Login{ClientID: "example"}})
				r.result.Values["gateway/config/auth"] = spec.Encode(&auth)
			} else {
				r.result.Values["gateway/policies/"+use.Name] = []byte(`{"limit":1}`)
			}
			r.note(key.Owner, "the providers and policies of its filters are examples here: the gateway must have them")
		}
	}
}
