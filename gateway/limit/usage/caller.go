package usage

import (
	"crypto/sha256"
	"encoding/hex"
)

// Caller is what a quota counts requests for.
type Caller struct {
	Policy string
	Kind   Kind
	// Realm is the provider, the authentication service or the custom step that has named a user, and Issuer is as in
	// exchange.Realm.
	Realm, Issuer string
	Name          string
}

// Kind is the kind of a Caller. Its values are stored, and sent to other nodes.
type Kind byte

// These are the kinds of callers.
const (
	Consumer        Kind = 'c'
	ProviderUser    Kind = 'p'
	ForwardAuthUser Kind = 'f'
	StepUser        Kind = 's'
	OtherUser       Kind = 'u'
	Client          Kind = 'l' // of a provider, if its token has no subject
	Tenant          Kind = 't'
	Route           Kind = 'r'
	All             Kind = 'a'
)

// String returns consumer, user, client, tenant, route or all.
func (k Kind) String() string {
	switch k {
	case Consumer:
		return "consumer"
	case Client:
		return "client"
	case Tenant:
		return "tenant"
	case Route:
		return "route"
	case All:
		return "all"
	}
	return "user"
}

const (
	// maxPart is the maximum length of a text in a key. A longer one ends with a hash.
	maxPart = 160
	maxKey  = 1 + 4*(1+maxPart)
)

// AppendKey appends the caller's key, which is its kind, and then its texts with their lengths.
func (c *Caller) AppendKey(key []byte) []byte {
	key = append(key, byte(c.Kind))
	for _, part := range [...]string{c.Policy, c.Name, c.Realm, c.Issuer} {
		if len(part) < maxPart {
			key = append(append(key, byte(len(part))), part...)
			continue
		}
		sum := sha256.Sum256([]byte(part))
		key = hex.AppendEncode(append(append(key, maxPart), part[:maxPart-32]...), sum[:16])
	}
	return key
}

// callerOf returns the caller with a key. Its texts share the memory of the key.
func callerOf(key string) (c Caller, valid bool) {
	if key == "" {
		return c, false
	}
	c.Kind, key = Kind(key[0]), key[1:]
	for _, part := range [...]*string{&c.Policy, &c.Name, &c.Realm, &c.Issuer} {
		if key == "" || int(key[0]) >= len(key) {
			return c, false
		}
		end := 1 + int(key[0])
		*part, key = key[1:end], key[end:]
	}
	return c, key == ""
}

// Source names the realm of a user for people. It is "" for other callers.
func (c *Caller) Source() string {
	if c.Issuer == "" {
		return c.Realm
	}
	return c.Realm + " " + c.Issuer
}
