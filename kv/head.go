package kv

import "crypto/sha256"

// Hash identifies a whole history: each revision's hash covers the previous one.
type Hash [32]byte

// Head is a view's position in history.
type Head struct {
	Rev Rev
	// EpochID is random, so that two epochs with the same number can be distinguished.
	EpochID [16]byte
	// Index is the raft index of the last commit. It is 0 on a standalone node and at the beginning of an epoch.
	Index uint64
	Hash  Hash
	// Signature is the leader's Ed25519 signature of SigningBytes, or all zero if unsigned. Callers verify it.
	Signature [64]byte
}

// signingContext prevents a head's signature from being valid for anything else.
const signingContext = "grapevine head\x00"

// SigningBytes returns what a head's signature covers: the context, 4 bytes epoch, 8 bytes revision, 16 bytes
// epoch id, 32 bytes hash. It omits the raft index, as the hash does.
func (h Head) SigningBytes() []byte {
	e := newEncoder([]byte(signingContext))
	e.rev(h.Rev)
	e.Raw(h.EpochID[:])
	e.Raw(h.Hash[:])
	return e.Buf
}

// genesis returns the head of an empty history. Its hash covers the epoch's id, so that the histories of two
// clusters differ from the first revision.
func genesis(epoch uint32, epochID [16]byte) Head {
	return Head{
		Rev:     Rev{Epoch: epoch},
		EpochID: epochID,
		Hash:    sha256.Sum256(append([]byte("grapevine epoch "), epochID[:]...)),
	}
}

// successor returns the first head of the epoch after h. Its hash covers the new epoch's id and the history.
func (h Head) successor(epochID [16]byte) Head {
	e := newEncoder([]byte("grapevine epoch after "))
	e.rev(h.Rev)
	e.Raw(h.EpochID[:])
	e.Raw(h.Hash[:])
	e.Raw(epochID[:])
	return Head{
		Rev:     Rev{Epoch: h.Rev.Epoch + 1, Rev: h.Rev.Rev},
		EpochID: epochID,
		Hash:    sha256.Sum256(e.Buf),
	}
}
