package plan

import (
	"cmp"

	"grapevine/gateway/auth/keyset"
	"grapevine/gateway/spec"
	"grapevine/internal/base/userinput"
)

// fixedKeyFaults returns a fault if the keys or sharedKeys of a provider can't be used.
func (p *planner) fixedKeyFaults(name spec.Name, s *spec.Provider) spec.Faults {
	f := spec.Fault{Key: authKey, Field: "providers." + string(name) + ".keys"}
	if len(s.SharedKeys) > 0 {
		f.Field = "providers." + string(name) + ".sharedKeys"
	}
	_, err := keyset.Fixed(s, func(ref spec.TLSRef) []byte {
		m, problem := p.material(ref)
		if problem == "" && !p.signsIdentities(m) {
			return m.PEM
		}
		f.Value, f.Problem = string(ref), cmp.Or(problem, "must differ from signed.key of "+IdentityKey+", which backends have")
		return nil
	})
	if err == nil {
		return nil
	}
	f.Problem = cmp.Or(f.Problem, err.Error())
	return spec.Faults{f}
}

// signsIdentities reports whether m is the same secret as signed.key in gateway/config/identity, which backends know too.
func (p *planner) signsIdentities(m *Material) bool {
	value := p.Static.Config["identity"].Value
	if stored := p.versionEdit.Get(IdentityKey); stored != nil {
		value = stored.Value
	}
	section, _ := value.(*spec.Identity)
	if section == nil || section.Signed == nil {
		return false
	}
	key, _ := p.material(section.Signed.Key)
	return key != nil && userinput.SecretText(key.PEM) == userinput.SecretText(m.PEM)
}
