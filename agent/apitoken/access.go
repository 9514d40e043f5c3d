// Package apitoken defines the tokens with which clients use the API: their roles, the keys that they may use, and their form.
package apitoken

import (
	"cmp"
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"grapevine/kv"
	"grapevine/kv/keyscope"
)

// Prefix is the prefix of the keys of tokens in the store.
const Prefix = "cluster/access/"

// scheme is the beginning of each token. It distinguishes these tokens from the ones that
// gateway/config/announce lists.
const scheme = "gva1."

const (
	maxName      = 63
	secretLength = 26 // of rand.Text
)

// Role is what a token allows.
type Role string

// Roles. RoleWrite includes RoleRead, and RoleAdmin all others.
const (
	RoleRead     Role = "read"     // read keys and the state of the cluster
	RoleWrite    Role = "write"    // change keys, and maintain clusters
	RoleAnnounce Role = "announce" // announce instances, and nothing else
	RoleAdmin    Role = "admin"    // change the cluster itself, and its tokens
)

// Roles returns all roles.
func Roles() []Role { return []Role{RoleRead, RoleWrite, RoleAnnounce, RoleAdmin} }

// Token is a token as the cluster stores it, without its secret. It is immutable.
type Token struct {
	Name     string    `json:"name"`
	Role     Role      `json:"role"`
	Prefixes []string  `json:"prefixes,omitempty"` // keys that it may use; none: all
	Hosts    []string  `json:"hosts,omitempty"`    // hosts that its values may claim, as in a grant
	Paths    []string  `json:"paths,omitempty"`    // paths that its values may claim, as in a grant
	Created  time.Time `json:"created"`
	Expires  time.Time `json:"expires,omitzero"` // zero: never
	By       string    `json:"by,omitempty"`     // who created it
	Hash     string    `json:"hash"`             // SHA-256 of the whole text, in hexadecimal digits
}

// storedToken is the JSON form of a Token. Older releases ignore unknown fields, so a token with limits that they don't know has
// its hash in ScopedHash. They then reject its secret, but can still list and revoke it.
type storedToken struct {
	tokenFields
	ScopedHash string `json:"scopedHash,omitempty"`
}

// tokenFields is a Token without its methods.
type tokenFields Token

// MarshalJSON returns the form in the store.
func (t Token) MarshalJSON() ([]byte, error) {
	stored := storedToken{tokenFields: tokenFields(t)}
	if !t.scope().HasOnlyPrefixes() {
		stored.ScopedHash = t.Hash
		stored.Hash = ""
	}
	return json.Marshal(stored)
}

// UnmarshalJSON reads the form in the store.
func (t *Token) UnmarshalJSON(data []byte) error {
	var stored storedToken
	if err := json.Unmarshal(data, &stored); err != nil {
		return err
	}
	*t = Token(stored.tokenFields)
	t.Hash = cmp.Or(stored.ScopedHash, stored.Hash)
	return nil
}

func (t Token) scope() keyscope.Scope {
	return keyscope.Scope{Prefixes: t.Prefixes, Hosts: t.Hosts, Paths: t.Paths}
}

// New completes t with the hash of a new secret text. The text is not stored anywhere.
func New(t Token) (text string, token Token) {
	text = scheme + t.Name + "." + rand.Text()
	t.Hash = hash(text)
	return text, t
}

// The text has 130 random bits, so a slow hash function would not make it safer.
func hash(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:])
}

// NameIn returns the name of the token in a text. ok is false if the text is not a token of this package.
func NameIn(text string) (name string, ok bool) {
	rest, ok := strings.CutPrefix(text, scheme)
	at := strings.LastIndexByte(rest, '.')
	if !ok || at < 1 {
		return "", false
	}
	return rest[:at], true
}

// Read returns the token with the given name from the store.
func Read(view kv.View, name string) (t Token, there bool) {
	entry, there := view.Get(kv.Key(Prefix + name))
	if !there || json.Unmarshal(entry.Value, &t) != nil {
		return Token{}, false
	}
	return t, true
}

// List returns all tokens in the store, sorted by name.
func List(view kv.View) (tokens []Token) {
	for entry := range view.Under(Prefix) {
		var t Token
		if json.Unmarshal(entry.Value, &t) == nil {
			tokens = append(tokens, t)
		}
	}
	return tokens
}

// Find returns the token with the given secret text. It returns an error if the token is unknown or has expired. If the
// text has the form of a token, the comparison takes the same time for known and unknown tokens.
func Find(view kv.View, text string, now time.Time) (Token, error) {
	name, ok := NameIn(text)
	if !ok {
		return Token{}, fmt.Errorf("this is not a token for the API: agent token create prints tokens that begin with %s", scheme)
	}
	t, there := Read(view, name)
	if equal := subtle.ConstantTimeCompare([]byte(hash(text)), []byte(t.Hash)) == 1; !equal || !there {
		return Token{}, unknown(text, name)
	}
	if t.Expired(now) {
		return Token{}, fmt.Errorf("token %q expired at %s", name, t.Expires.UTC().Format(time.RFC3339))
	}
	return t, nil
}

// unknown returns the error for an unknown token. It is logged, so it has the name only if that can't contain a part of
// the secret, as it does after a stray dot.
func unknown(text, name string) error {
	if strings.Contains(name, ".") || len(name) > maxName || len(text) != len(scheme+name+".")+secretLength {
		return errors.New("the token is unknown, mistyped or was revoked")
	}
	return fmt.Errorf("token %q is unknown or was revoked", name)
}

// Expired reports whether the token is no longer valid.
func (t Token) Expired(now time.Time) bool { return !t.Expires.IsZero() && !now.Before(t.Expires) }

// Allows reports whether the token's role is role or includes it.
func (t Token) Allows(role Role) bool {
	switch t.Role {
	case RoleAdmin:
		return true
	case RoleWrite:
		return role == RoleWrite || role == RoleRead
	default:
		return role == t.Role
	}
}
