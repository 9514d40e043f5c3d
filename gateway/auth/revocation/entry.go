// Package revocation ends sessions and tokens before they expire, on all nodes of a cluster.
//
// Each revocation is a key in the store. Every gateway keeps an index of these keys, which requests read without a
// lock. docs/design/security.md#sessions has the reasons.
package revocation

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"iter"
	"strings"
	"time"

	"grapevine/kv"
)

// Prefix is the prefix of the keys with an Entry.
const Prefix = "gateway/revocations/"

// LogoutEvent is the member of the claim events that makes a token a logout token.
const LogoutEvent = "http://schemas.openid.net/event/backchannel-logout"

// MaxName is the maximum length of a subject or an id, in bytes. OpenID Connect Core §2 allows 255 for a subject.
const MaxName = 1024

// Entry is one revocation. It has a TokenID, a SessionID or a Subject. Only a provider's logout has both of the latter.
type Entry struct {
	Provider  string    `json:"provider,omitempty" doc:"name of the provider in gateway/config/auth; absent: all providers"`
	Subject   string    `json:"subject,omitempty" doc:"claim sub of the sessions and tokens"`
	SessionID string    `json:"sessionId,omitempty" doc:"claim sid of the sessions and tokens"`
	TokenID   string    `json:"tokenId,omitempty" doc:"claim jti of the token"`
	At        time.Time `json:"at" doc:"sessions and tokens that began later are not affected, unless tokenId is set"`
	Expires   time.Time `json:"expires" doc:"when the revocation is removed"`
}

// Key returns the key for the entry. request identifies what has caused it, so that a repetition has the same key.
func (e *Entry) Key(request string) kv.Key {
	sum := sha256.Sum256(fmt.Appendf(nil, "%q", []string{e.Provider, e.Subject, e.SessionID, e.TokenID, request}))
	return kv.Key(Prefix + hex.EncodeToString(sum[:16]))
}

// Put returns the operation that stores the entry.
func (e *Entry) Put(key kv.Key) kv.Op {
	value, err := json.Marshal(e)
	if err != nil { // fails only for years after 9999
		panic(err)
	}
	return kv.Put(key, value)
}

// Decode returns nil if a value is no Entry. Only nodes write these keys.
func Decode(value []byte) *Entry {
	e := new(Entry)
	if json.Unmarshal(value, e) != nil {
		return nil
	}
	return e
}

// All yields the entries of a view, including those that have expired.
func All(view kv.View) iter.Seq2[kv.Entry, *Entry] {
	return func(yield func(kv.Entry, *Entry) bool) {
		for stored := range view.Under(strings.TrimSuffix(Prefix, "/")) {
			if e := Decode(stored.Value); e != nil && !yield(stored, e) {
				return
			}
		}
	}
}

// keepExpired is how long an expired entry stays in the store, in case the leader's clock is ahead.
const keepExpired = 5 * time.Minute

// Expired returns the operations that delete the entries which are no longer needed. passed reports whether a time
// is certainly over.
func Expired(view kv.View, passed func(time.Time) bool) (ops []kv.Op) {
	for stored, e := range All(view) {
		if passed(e.Expires.Add(keepExpired)) {
			ops = append(ops, kv.Delete(stored.Key))
		}
	}
	return ops
}
