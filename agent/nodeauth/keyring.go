package nodeauth

import (
	"bytes"
	"cmp"
	"crypto/ed25519"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
)

// RingKey is the key of the cluster's Ring in its store.
const RingKey = "cluster/keyring"

// RingPhase is the progress of the replacement of a gossip key.
type RingPhase string

// Phases in order. Each must be complete on all living nodes before the next begins, so that the nodes can
// always decrypt each other's messages.
const (
	RingAdd  RingPhase = "add"  // nodes get the next key, but encrypt with the old one
	RingUse  RingPhase = "use"  // nodes encrypt with the next key, and can still decrypt with the old one
	RingDone RingPhase = "done" // there is only one key
)

// keyringPhases contains the number of each phase, and its number of keys.
var keyringPhases = map[RingPhase]struct{ number, keys int }{RingAdd: {1, 2}, RingUse: {2, 2}, RingDone: {3, 1}}

// Ring lists the gossip keys of a cluster by id. It does not contain the keys, so every node may read it. Except
// for the cluster's first key, voters derive each key from the voter key and a salt in the Ring; edges request
// it. The Ring is signed, so that an isolated node can accept it from any node.
type Ring struct {
	// Generation is the number of the newest key; the first one is 0.
	Generation uint64    `json:"generation"`
	Phase      RingPhase `json:"phase"`
	// Keys are the keys of the phase, the one for encryption first.
	Keys []RingEntry `json:"keys"`
	// Again means that another rotation follows this one.
	Again bool `json:"again,omitempty"`
}

// RingEntry identifies a gossip key.
type RingEntry struct {
	ID   string `json:"id"`             // the key's GossipKeyID, which is the beginning of its hash
	Salt string `json:"salt,omitempty"` // hexadecimal; empty for the cluster's first key, which is random
}

type signedKeyring struct {
	Ring      json.RawMessage `json:"ring"`
	Signature string          `json:"signature"` // by the voter key, hexadecimal
}

const (
	keyringContext = "grapevine keyring\x00"    // prefix of the signed bytes
	ringInfo       = "grapevine gossip key\x00" // info of HKDF, and prefix of the hashed bytes of an id
	saltBytes      = 32
)

// GossipKeyID returns the id of a gossip key: the first 8 bytes of its hash. It reveals nothing about the key,
// which has 256 random bits.
func GossipKeyID(key []byte) string {
	hash := sha256.Sum256(append([]byte(ringInfo), key...))
	return hex.EncodeToString(hash[:8])
}

// Compare compares rings of the same cluster by age.
func (r Ring) Compare(other Ring) int {
	return cmp.Or(cmp.Compare(r.Generation, other.Generation), cmp.Compare(keyringPhases[r.Phase].number, keyringPhases[other.Phase].number))
}

// Names reports whether the ring has a key with this id.
func (r Ring) Names(id string) bool {
	return slices.ContainsFunc(r.Keys, func(e RingEntry) bool { return e.ID == id })
}

// Ring returns the ring to use when the cluster's store has none: the gossip key with which this node founded or
// joined the cluster.
func (i *Identity) Ring() Ring {
	return Ring{Phase: RingDone, Keys: []RingEntry{{ID: GossipKeyID(i.now.Load().gossip[0])}}}
}

// Rotate starts the replacement of the gossip key. If one is in progress, another one will follow it.
func (a *Authority) Rotate(r Ring) (Ring, error) {
	if r.Phase != RingDone {
		r.Again = true
		return r, nil
	}
	salt := make([]byte, saltBytes)
	rand.Read(salt)
	key, err := a.gossipKey(salt)
	next := RingEntry{ID: GossipKeyID(key), Salt: hex.EncodeToString(salt)}
	return Ring{Generation: r.Generation + 1, Phase: RingAdd, Keys: []RingEntry{r.Keys[0], next}}, err
}

// Advance returns the ring of the next phase, or the same ring after RingDone.
func (r Ring) Advance() Ring {
	switch r.Phase {
	case RingAdd:
		r.Phase, r.Keys = RingUse, []RingEntry{r.Keys[1], r.Keys[0]}
	case RingUse:
		r.Phase, r.Keys = RingDone, r.Keys[:1]
	}
	return r
}

// gossipKey derives the key for a salt. Every voter can derive it, so the key is not lost with the node that
// started the rotation.
func (a *Authority) gossipKey(salt []byte) ([]byte, error) {
	return hkdf.Key(sha256.New, a.voterKey.Seed(), salt, ringInfo, gossipKeySize)
}

// EncodeRing signs a ring and returns its value in the store.
func (a *Authority) EncodeRing(r Ring) ([]byte, error) {
	body, err := json.Marshal(r)
	if err != nil {
		return nil, err
	}
	signature := ed25519.Sign(a.voterKey, append([]byte(keyringContext), body...))
	return json.Marshal(signedKeyring{Ring: body, Signature: hex.EncodeToString(signature)})
}

// DecodeRing decodes a ring and verifies its signature by a voter of the cluster.
func (c *Cluster) DecodeRing(value []byte) (Ring, error) {
	r, err := c.decodeKeyring(value)
	if err != nil {
		return Ring{}, fmt.Errorf("%s: %w", RingKey, err)
	}
	return r, nil
}

func (c *Cluster) decodeKeyring(value []byte) (r Ring, err error) {
	var signed signedKeyring
	if err := decodeStrictly(value, &signed); err != nil {
		return r, err
	}
	signature, err := hex.DecodeString(signed.Signature)
	if err != nil || len(signature) != ed25519.SignatureSize || !ed25519.Verify(c.voterKey, append([]byte(keyringContext), signed.Ring...), signature) {
		return r, fmt.Errorf("its signature is not by the voter key %x of cluster %s", c.voterKey[:8], c.id)
	}
	if err := json.Unmarshal(signed.Ring, &r); err != nil { // a later version may have added fields
		return r, err
	}
	return r, r.check()
}

func decodeStrictly(data []byte, value any) error {
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(value); err != nil {
		return err
	}
	if _, err := decoder.Token(); !errors.Is(err, io.EOF) {
		return errors.New("has data after its value")
	}
	return nil
}

func (r Ring) check() error {
	phase, known := keyringPhases[r.Phase]
	if !known || len(r.Keys) != phase.keys || r.Generation == 0 {
		return fmt.Errorf("generation %d, phase %q with %d keys: is not a valid combination", r.Generation, shortened(string(r.Phase)), len(r.Keys))
	}
	for _, e := range r.Keys {
		if salt, err := hex.DecodeString(e.Salt); err != nil || len(salt) != 0 && len(salt) != saltBytes {
			return fmt.Errorf("key %s: its salt does not have %d bytes", shortened(e.ID), saltBytes)
		}
	}
	return nil
}

// RingKeys returns the keys of a ring, in its order, that this node has, can derive, or was given. missing are
// the ids of the others.
func (i *Identity) RingKeys(r Ring, given [][]byte) (keys [][]byte, missing []string, err error) {
	held := slices.Concat(i.GossipKeys(), given)
	for _, e := range r.Keys {
		at := slices.IndexFunc(held, func(key []byte) bool { return len(key) == gossipKeySize && GossipKeyID(key) == e.ID })
		switch {
		case at >= 0:
			keys = append(keys, held[at])
		case i.authority != nil && e.Salt != "":
			salt, err := hex.DecodeString(e.Salt)
			if err != nil {
				return nil, nil, err
			}
			key, err := i.authority.gossipKey(salt)
			if err != nil {
				return nil, nil, err
			}
			if GossipKeyID(key) != e.ID {
				return nil, nil, fmt.Errorf("gossip key %s: does not match its salt", shortened(e.ID))
			}
			keys = append(keys, key)
		default:
			missing = append(missing, e.ID)
		}
	}
	return keys, missing, nil
}
