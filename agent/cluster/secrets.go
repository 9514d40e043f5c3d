package cluster

import (
	"context"
	"errors"
	"time"

	"grapevine/agent/nodeauth"
	"grapevine/agent/secrets"
	"grapevine/kv"
)

// Secrets in the store are encrypted with the gossip key. This file encrypts them again when that key is rotated (see keyring.go),
// and keeps the old key from being dropped before that is done.

// renewBytes is the approximate size of a transaction that encrypts secrets again, in bytes.
const renewBytes = 1 << 20

// errOldSecrets is returned for the end of a rotation while some secrets can only be decrypted with the old key.
var errOldSecrets = errors.New("secrets that are encrypted with the previous gossip key were written in the meantime")

// hasOldSecrets reports whether renewSecrets would find a secret to encrypt again.
func (r *keyring) hasOldSecrets() bool {
	view := r.store.View()
	if r.secrets == nil || view.Rev() == r.renewed {
		return false
	}
	for entry := range secrets.Entries(view) {
		if !r.secrets.IsCurrent(entry.Value) {
			return true
		}
	}
	return false
}

// renewSecrets encrypts all secrets in the store with the current gossip key, on the leader.
func (r *keyring) renewSecrets(ctx context.Context) error {
	box, view := r.secrets, r.store.View()
	if box == nil || view.Rev() == r.renewed {
		return nil
	}
	t, size := kv.Txn{}, 0
	write := func() error {
		if len(t.Then) == 0 {
			return nil
		}
		t.By, t.At, t.Message = "agent "+r.name, time.Now(), "secrets encrypted with the next key"
		result, err := r.proposer.Propose(ctx, t)
		if err == nil && !result.Succeeded {
			err = errOldSecrets
		}
		t, size = kv.Txn{}, 0
		return err
	}
	for entry := range secrets.Entries(view) {
		if box.IsCurrent(entry.Value) {
			continue
		}
		value, err := box.Renew(string(entry.Key), entry.Value)
		if err != nil {
			r.log.Error("a secret can't be decrypted any more; write it again", "key", entry.Key, "err", err)
			continue
		}
		t.Compare = append(t.Compare, kv.IfModRev(entry.Key, entry.ModRev))
		t.Then = append(t.Then, kv.Put(entry.Key, value))
		if size += len(value); size >= renewBytes {
			if err := write(); err != nil {
				return err
			}
		}
	}
	if err := write(); err != nil {
		return err
	}
	r.renewed = view.Rev()
	return nil
}

// checkSecrets refuses the end of a rotation while a secret is still encrypted with the key that would be dropped.
func (r *keyring) checkSecrets(current, candidate kv.View) error {
	box := r.secrets
	if box == nil || !r.endsRotation(current, candidate) {
		return nil
	}
	for entry := range secrets.Entries(candidate) {
		if box.IsCurrent(entry.Value) {
			continue
		}
		if _, err := box.Renew(string(entry.Key), entry.Value); err == nil { // a secret that can't be decrypted is lost anyway
			return errOldSecrets
		}
	}
	return nil
}

// endsRotation reports whether a write ends a rotation of the gossip key.
func (r *keyring) endsRotation(current, candidate kv.View) bool {
	now, there := candidate.Get(nodeauth.RingKey)
	if before, _ := current.Get(nodeauth.RingKey); !there || before.ModRev == now.ModRev {
		return false
	}
	ring, err := r.id.Cluster().DecodeRing(now.Value)
	return err == nil && ring.Phase == nodeauth.RingDone
}

// useForSecrets makes the keys encrypt and decrypt the secrets in the store, too.
func (r *keyring) useForSecrets(keys [][]byte) error {
	if r.secrets == nil {
		return nil
	}
	changed, err := r.secrets.SetKeys(keys)
	if changed && r.onKeys != nil {
		r.onKeys()
	}
	return err
}
