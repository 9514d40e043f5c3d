package login

import (
	"crypto/sha256"
	"time"

	"grapevine/internal/base/ttlcache"
)

// maxOpened is the maximum total length of the cookies whose sessions are remembered, in bytes. The decoded claims take
// a few times as much memory.
const maxOpened = 8 << 20

// openedSessions remembers decoded sessions by the SHA-256 of their cookies.
type openedSessions = ttlcache.Cache[[sha256.Size]byte, openedSession]

type openedSession struct {
	*session
	provider *provider
	current  bool // encrypted with the first key
}

// open returns the session in a provider's cookies, or nil. current reports whether it is encrypted with the first key.
func (s *Sessions) open(p *provider, cookie []byte) (found *session, current bool) {
	if len(cookie) == 0 {
		return nil, false
	}
	opened := s.opened.Load() // before the keys, so that no session of an old key gets into a new set
	id := sha256.Sum256(cookie)
	if known, ok := opened.Peek(id); ok && known.provider == p {
		return known.session, known.current
	}
	text, current := s.box.open(p.purpose+purposeSession, cookie)
	if found = p.decode(text); found == nil {
		return nil, false
	}
	opened.Put(id, openedSession{found, p, current}, len(cookie), time.Time{})
	return found, current
}
