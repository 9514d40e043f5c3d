package nodeauth

import (
	"cmp"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"time"
)

// TokenPrefixKey is the prefix of the tokens' records in the store. The token's id follows.
const TokenPrefixKey = "cluster/tokens/"

// maxUses is the maximum of TokenRecord.Uses, because the record lists the nodes that used the token.
const maxUses = 1000

// lastYear is the last year that JSON times can represent (RFC 3339 §1).
const lastYear = 9999

// TokenRecord is a token as the cluster stores it. Deleting the record revokes the token. Every node has the
// record, but the token can't be derived from it.
type TokenRecord struct {
	ID   string
	Hash [sha256.Size]byte // of the secret
	Role Role
	// Created and Expires are in whole seconds.
	Created, Expires time.Time
	// Uses is the number of nodes that the token admits; 0 means any number.
	Uses int
	// UsedBy contains the nodes that used a token with limited Uses, with the first half of their public keys.
	// The same node may use the token again, in case the response was lost.
	UsedBy map[string]string
}

// TokenState is the state of a token.
type TokenState string

// States of a token. A revoked token has no record.
const (
	TokenLive    TokenState = "live"
	TokenExpired TokenState = "expired"
	TokenUsedUp  TokenState = "used-up"
)

// State returns the token's state at now. Only a live token admits another node.
func (r TokenRecord) State(now time.Time) TokenState {
	switch {
	case !now.Before(r.Expires):
		return TokenExpired
	case r.Uses > 0 && len(r.UsedBy) >= r.Uses:
		return TokenUsedUp
	}
	return TokenLive
}

// Key returns the record's key in the store.
func (r TokenRecord) Key() string { return TokenPrefixKey + r.ID }

// NeedsQuorum reports whether the voters have to agree on an admission: if uses are counted, or the cluster's
// private keys are handed out.
func (r TokenRecord) NeedsQuorum() bool { return r.Uses > 0 || r.Role == Voter }

// matches compares in constant time.
func (r TokenRecord) matches(secret Secret) bool {
	hash := secret.hash()
	return subtle.ConstantTimeCompare(hash[:], r.Hash[:]) == 1
}

// UseBy returns the record after a use by the given node. changed is false if nothing has to be stored, because
// uses are not counted or this node has used the token before. If storing the record conflicts with another use,
// call UseBy again with the newest record. The error is a *Refusal.
func (r TokenRecord) UseBy(node string, key PublicKey, now time.Time) (used TokenRecord, changed bool, err error) {
	mark := hex.EncodeToString(key[:16])
	known := r.UsedBy[node] == mark
	switch state := r.State(now); {
	case state == TokenExpired:
		return r, false, refuse(ReasonExpired, "join token %s: expired at %s; agent token join prints a new one", r.ID, r.Expires.Format(time.RFC3339))
	case r.Uses == 0 || known:
		return r, false, nil
	case state == TokenUsedUp:
		return r, false, refuse(ReasonUsedUp, "join token %s: all %d uses are used up; agent token join prints a new one", r.ID, r.Uses)
	case r.UsedBy[node] != "":
		return r, false, refuse(ReasonTaken, "join token %s: node %s has already used it with a different key", r.ID, node)
	}
	used = r
	used.UsedBy = maps.Clone(r.UsedBy)
	if used.UsedBy == nil {
		used.UsedBy = map[string]string{}
	}
	used.UsedBy[node] = mark
	return used, true, nil
}

type tokenValue struct {
	Hash    string            `json:"hash"`
	Role    Role              `json:"role"`
	Created time.Time         `json:"created"`
	Expires time.Time         `json:"expires"`
	Uses    int               `json:"uses,omitempty"`
	UsedBy  map[string]string `json:"usedBy,omitempty"`
}

// Encode returns the record's value in the store: JSON without the id, which is in the key.
func (r TokenRecord) Encode() []byte {
	data, err := json.Marshal(tokenValue{hex.EncodeToString(r.Hash[:]), r.Role, r.Created, r.Expires, r.Uses, r.UsedBy})
	if err != nil {
		panic(err) // only a year after 9999 fails, which TokenOptions and the decoder reject
	}
	return data
}

// DecodeTokenRecord decodes a record from the store.
func DecodeTokenRecord(id string, value []byte) (TokenRecord, error) {
	r, err := decodeTokenRecord(id, value)
	if err != nil {
		return TokenRecord{}, fmt.Errorf("%s%s: %w", TokenPrefixKey, shortened(id), err)
	}
	return r, nil
}

func decodeTokenRecord(id string, value []byte) (TokenRecord, error) {
	var v tokenValue
	if err := decodeStrictly(value, &v); err != nil {
		return TokenRecord{}, err
	}
	r := TokenRecord{ID: id, Role: v.Role, Created: v.Created.UTC(), Expires: v.Expires.UTC(), Uses: v.Uses, UsedBy: v.UsedBy}
	hash, err := hex.DecodeString(v.Hash)
	if err != nil || len(hash) != len(r.Hash) {
		return TokenRecord{}, fmt.Errorf("hash %q: want %d hexadecimal digits", shortened(v.Hash), 2*len(r.Hash))
	}
	r.Hash = [sha256.Size]byte(hash)
	if want := hex.EncodeToString(hash[:8]); id != want {
		return TokenRecord{}, fmt.Errorf("its hash belongs to %s", want)
	}
	if _, err := ParseRole(string(v.Role)); err != nil {
		return TokenRecord{}, err
	}
	if r.Created.Year() > lastYear || r.Expires.Year() > lastYear {
		return TokenRecord{}, fmt.Errorf("created %s, expires %s: want years up to %d", r.Created, r.Expires, lastYear)
	}
	if v.Uses < 0 || v.Uses > maxUses || len(v.UsedBy) > v.Uses {
		return TokenRecord{}, fmt.Errorf("uses %d, used by %d: want 0 to %d uses, and no more than that used", v.Uses, len(v.UsedBy), maxUses)
	}
	return r, nil
}

// TokenOptions configure a new token.
type TokenOptions struct {
	Role  Role
	Life  time.Duration // 0 is TokenLife
	Uses  int           // 0 is any number
	Seeds []string      // addresses of nodes to ask: 1 to 8
	Now   time.Time     // when Life begins; zero is the time of the system
}

const maxTokenLife = 10 * certificateLife

// NewToken returns a new token and its record. The token is valid once the record is stored.
func (c *Cluster) NewToken(o TokenOptions) (Token, TokenRecord, error) {
	o.Life = cmp.Or(o.Life, TokenLife)
	if err := o.check(); err != nil {
		return Token{}, TokenRecord{}, fmt.Errorf("join token: %w", err)
	}
	now := cmp.Or(o.Now, time.Now()).UTC().Truncate(time.Second)
	token := newToken(c, o.Role, now.Add(o.Life), o.Seeds)
	record := token.Record()
	record.Created, record.Uses = now, o.Uses
	return token, record, nil
}

// Record returns a record that admits any number of nodes with the token.
func (t Token) Record() TokenRecord {
	return TokenRecord{ID: t.ID(), Hash: t.Secret.hash(), Role: t.Role, Expires: t.Expires}
}

func (o TokenOptions) check() error {
	_, err := ParseRole(string(o.Role))
	if o.Life < time.Second || o.Life > maxTokenLife {
		err = errors.Join(err, fmt.Errorf("lifetime %s: want 1s to %s", o.Life, maxTokenLife))
	}
	if o.Uses < 0 || o.Uses > maxUses {
		err = errors.Join(err, fmt.Errorf("uses %d: want 1 to %d, or 0 for any number", o.Uses, maxUses))
	}
	return errors.Join(err, checkSeeds(o.Seeds))
}
