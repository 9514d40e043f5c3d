package analysis

import (
	"bytes"
	"encoding/json"

	"grapevine/gateway/spec"
	"grapevine/internal/base/xslices"
)

// lintSharedKeys finds sharedKeys that are JSON Web Keys. They are no faults, because any text can be a key.
func (s *linter) lintSharedKeys(auth *spec.Auth) {
	for name, provider := range xslices.ByKey(auth.Providers) {
		for _, ref := range provider.SharedKeys {
			if key := s.plan.Material(spec.TLSRef(ref)); json.Valid(key) && bytes.Contains(key, []byte(`"kty"`)) {
				s.report("providers."+string(name)+".sharedKeys", string(ref),
					"is a JSON Web Key or a key set, but its whole text is used as the key: store only the decoded value of k")
			}
		}
	}
}
