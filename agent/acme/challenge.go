package acme

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"strings"
	"time"

	"github.com/mholt/acmez/v3"
	"github.com/mholt/acmez/v3/acme"

	"grapevine/kv"
)

// spreadTimeout limits the wait until the other nodes have a new challenge. The ACME server may send its request to
// any of them.
const spreadTimeout = 10 * time.Second

// storeSolver publishes http-01 and tls-alpn-01 challenges in the store, so that every node can answer them.
type storeSolver struct{ *host }

// Present implements acmez.Solver.
func (s storeSolver) Present(ctx context.Context, c acme.Challenge) error {
	data, err := json.Marshal(c)
	if err != nil {
		return err
	}
	ops, err := s.seal(challengeKey(s.authority, s.name), map[kv.Key][]byte{"": data})
	if err != nil {
		return err
	}
	rev, err := s.beginChallenge(ctx, c, ops...)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, spreadTimeout)
	defer cancel()
	s.o.Spread(ctx, rev)
	return nil
}

// CleanUp implements acmez.Solver. The challenge is deleted with the result of the attempt, which saves a revision. If
// that fails, the next term deletes it.
func (storeSolver) CleanUp(context.Context, acme.Challenge) error { return nil }

// challenge returns the current challenge of a type for a host. It is written to the store before the ACME
// server validates the host, so that every node can answer.
func (m *Manager) challenge(kind, host string) (c acme.Challenge, there bool) {
	name := challengeFolder + safe(host) + ".json"
	for entry := range m.o.Store.View().Under(serversPrefix) {
		if !strings.HasSuffix(string(entry.Key), name) {
			continue
		}
		data, _, err := open(m.o.Secrets, entry)
		if err == nil && json.Unmarshal(data, &c) == nil && c.Type == kind && strings.EqualFold(c.Identifier.Value, host) {
			return c, true
		}
	}
	return acme.Challenge{}, false
}

// HTTPAnswer returns the response to an http-01 challenge for a host and a token, or "" if there is no such
// challenge. It also answers the leader's check of a host.
func (m *Manager) HTTPAnswer(host, token string) string {
	if sealed, isCheck := strings.CutPrefix(token, checkToken); isCheck {
		return m.answerHTTPCheck(host, sealed)
	}
	if c, there := m.challenge(acme.ChallengeTypeHTTP01, host); there && c.Token == token {
		return c.KeyAuthorization
	}
	return ""
}

// TLSAnswer returns the certificate that answers a tls-alpn-01 challenge for a host, or nil if there is no such
// challenge. While hosts are checked, it then returns the answer to the check.
func (m *Manager) TLSAnswer(host string) *tls.Certificate {
	c, there := m.challenge(acme.ChallengeTypeTLSALPN01, host)
	if !there {
		return m.answerTLSCheck(host)
	}
	certificate, err := acmez.TLSALPN01ChallengeCert(c)
	if err != nil {
		m.o.Logger.Error("can't answer a challenge of the ACME server", "host", host, "err", err)
		return nil
	}
	return certificate
}
