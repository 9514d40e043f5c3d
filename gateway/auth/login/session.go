package login

import (
	"bytes"
	"compress/flate"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"io"
	"time"

	"golang.org/x/oauth2"

	"grapevine/gateway/auth/jwtauth"
	"grapevine/gateway/exchange"
)

// session is the content of a session's cookies. It is immutable once it is complete.
type session struct {
	head
	identity *exchange.Identity
}

// head contains everything but the claims. Times are in seconds since 1970.
type head struct {
	Scopes []string `json:"scopes,omitempty"`
	// Refresh is the refresh token, or "".
	Refresh string `json:"refresh,omitempty"`
	// Started is when the user logged in, and Seen the last time that the cookie was written.
	Started int64 `json:"started"`
	Seen    int64 `json:"seen"`
	// Confirmed is when the access token expires, or 0 if that is unknown.
	Confirmed int64 `json:"confirmed,omitempty"`
	// Renew is when the provider must be asked again.
	Renew int64 `json:"renew"`

	// The cookies of feature level 1 lack the fields below.

	// ID stays the same in all renewals, and Round counts them.
	ID    string `json:"id,omitempty"`
	Round int    `json:"round,omitempty"`
	// Millis are the milliseconds that follow Started.
	Millis int64 `json:"ms,omitempty"`
	// SID is the provider's id of the session, or "".
	SID string `json:"sid,omitempty"`
	// Issuer is the claim iss if it is not the authority, else "".
	Issuer string `json:"iss,omitempty"`
	// Origin is the scheme, host and port at which the user logged in.
	Origin string `json:"origin,omitempty"`
	// Failing is when the renewals began to fail, or 0.
	Failing int64 `json:"failing,omitempty"`
	// Access is the access token, if KeepsAccess is set.
	Access      string `json:"access,omitempty"`
	KeepsAccess bool   `json:"keepsAccess,omitempty"`
	// FromUserinfo has the names of the claims that are from the userinfo endpoint.
	FromUserinfo []string `json:"userinfo,omitempty"`
}

// renewAhead is the time between the renewal of a session and the expiry of its access token. For tokens with a short
// life, it is a quarter of their life.
const renewAhead = time.Minute

// newSession returns a session without tokens and claims.
func newSession(began time.Time, keepsAccess bool) *session {
	return &session{head: head{
		ID: rand.Text(), Started: began.Unix(), Millis: began.UnixMilli() % 1000, Seen: began.Unix(), KeepsAccess: keepsAccess,
	}}
}

// setTokens gives a session the provider's tokens, and schedules the next renewal. identity is from the ID token, or nil.
func (p *provider) setTokens(s *session, token *oauth2.Token, identity *exchange.Identity, now time.Time) {
	expires := token.Expiry                                                        // by this node's own clock, whereas now is the cluster's time
	if expires.IsZero() && identity != nil && identity.Expires.After(time.Now()) { // expires_in is optional
		expires = identity.Expires
	}
	renew := time.Duration(p.IdleTimeout) / 2
	s.Refresh, s.Confirmed = token.RefreshToken, 0
	if life := time.Until(expires); !expires.IsZero() {
		s.Confirmed = now.Add(life).Unix()
		if s.Refresh != "" {
			renew = min(renew, life-min(renewAhead, life/4))
		}
	}
	s.Renew = now.Add(renew).Unix()
	if s.KeepsAccess {
		s.Access = token.AccessToken
	}
}

// identity returns the caller of a session.
func (p *provider) identity(s *session, claims map[string]any) *exchange.Identity {
	subject, _ := claims["sub"].(string)
	scopes := s.Scopes
	if p.ImpliedScopes != nil {
		scopes = jwtauth.WithImplied(scopes, *p.ImpliedScopes)
	}
	return &exchange.Identity{Provider: p.Name, Subject: subject, Claims: claims, Scopes: scopes, Expires: time.Unix(s.Started, 0).Add(time.Duration(p.Lifetime))}
}

func (p *provider) key(s *session) sessionKey { return sessionKey{p.purpose, s.ID} }

func (s *session) began() time.Time { return time.UnixMilli(s.Started*1000 + s.Millis) }

// due reports whether the provider must be asked. access is true if the request needs the access token.
func (p *provider) due(s *session, access bool, now time.Time) bool {
	// No renewal is scheduled this far ahead, unless a node with a wrong date has written the cookie.
	misdated := s.Renew > now.Add(time.Duration(p.IdleTimeout)+maxRetry).Unix()
	return now.Unix() >= s.Renew || misdated || access && !s.KeepsAccess
}

// hasAccess reports whether the session has an access token that has not expired.
func (s *session) hasAccess(now time.Time) bool {
	return s.Access != "" && (s.Confirmed == 0 || now.Unix() <= s.Confirmed)
}

// seen returns a copy of a session that was last used at now.
func (s *session) seen(now time.Time) *session {
	again := *s
	again.Seen = now.Unix()
	return &again
}

// seenEvery is how often the requests of an active user get a cookie with a new Seen.
func (p *provider) seenEvery() time.Duration {
	return min(time.Minute, time.Duration(p.IdleTimeout)/10)
}

// ends returns when the session ends if it isn't used. Its last request may be up to seenEvery later than Seen.
func (p *provider) ends(s *session) time.Time {
	absolute, idle := time.Unix(s.Started, 0).Add(time.Duration(p.Lifetime)), time.Unix(s.Seen, 0).Add(time.Duration(p.IdleTimeout)+p.seenEvery())
	if idle.Before(absolute) {
		return idle
	}
	return absolute
}

// size estimates the memory of a session, in bytes.
func (s *session) size() int { return 512 + len(s.Refresh) + len(s.Access) + sizeOf(s.identity.Claims) }

func sizeOf(claim any) int {
	size := 32
	switch claim := claim.(type) {
	case string:
		size += len(claim)
	case []any:
		for _, each := range claim {
			size += sizeOf(each)
		}
	case map[string]any:
		for name, each := range claim {
			size += sizeOf(name) + sizeOf(each)
		}
	}
	return size
}

// Formats of the claims in a session.
const (
	plainClaims    = 0
	deflatedClaims = 1
)

// encode returns the text to encrypt: the format of the claims, the length of the head, the head and the claims. Only the
// claims are compressed. Otherwise the length of a cookie would depend on the similarity between the refresh token and
// claims that users can choose.
func (s *session) encode() ([]byte, error) {
	head, err := json.Marshal(s.head)
	if err != nil {
		return nil, err
	}
	claims, err := json.Marshal(s.identity.Claims)
	if err != nil {
		return nil, err
	}
	format := byte(plainClaims)
	if len(head)+len(claims) > partSize/2 {
		format, claims = deflatedClaims, deflate(claims)
	}
	text := binary.AppendUvarint([]byte{format}, uint64(len(head)))
	return append(append(text, head...), claims...), nil
}

func deflate(text []byte) []byte {
	var b bytes.Buffer
	w, _ := flate.NewWriter(&b, flate.BestCompression) // fails only for an invalid level
	w.Write(text)
	w.Close()
	return b.Bytes()
}

// maxClaims limits the size of the claims in a cookie, in bytes.
const maxClaims = 256 << 10

// decode reads the result of encode. It returns nil if the text has another format, or if the session's issuer is no
// longer accepted.
func (p *provider) decode(text []byte) *session {
	if len(text) == 0 {
		return nil
	}
	length, n := binary.Uvarint(text[1:])
	if n <= 0 || length > uint64(len(text)-1-n) {
		return nil
	}
	s := new(session)
	rest := text[1+n:]
	if json.Unmarshal(rest[:length], &s.head) != nil || s.Issuer != "" && !p.Issuer.Accepts(nil, s.Issuer) {
		return nil
	}
	var claims io.Reader = bytes.NewReader(rest[length:])
	if text[0] == deflatedClaims {
		claims = io.LimitReader(flate.NewReader(claims), maxClaims)
	}
	decoder := json.NewDecoder(claims)
	decoder.UseNumber()
	var decoded map[string]any
	if decoder.Decode(&decoded) != nil {
		return nil
	}
	if s.identity = p.identity(s, decoded); s.identity.Subject == "" {
		return nil
	}
	if s.ID == "" { // an earlier release has written the cookie
		sum := sha256.Sum256(binary.AppendVarint([]byte(s.Refresh), s.Started))
		s.ID = encoding.EncodeToString(sum[:16])
		s.SID, _ = decoded["sid"].(string)
	}
	return s
}
