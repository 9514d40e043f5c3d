package nodeauth

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"time"

	"grapevine/internal/base/notify"
	"grapevine/internal/base/sleep"
)

const (
	// Waits between attempts to renew a certificate.
	leastRenewWait = time.Minute
	mostRenewWait  = time.Hour
	// renewCheck is how often the clock is checked, because it may be changed, and timers may stop while the
	// host sleeps.
	renewCheck   = time.Hour
	renewTimeout = 30 * time.Second
)

// alarms are the times before a certificate's expiry at which a failure to renew it is logged again. The last
// one is the expiry itself.
var alarms = []time.Duration{30 * 24 * time.Hour, 7 * 24 * time.Hour, 24 * time.Hour, 0}

// RenewAt returns when this node's certificate should be renewed: after two thirds of its lifetime.
func (i *Identity) RenewAt() time.Time {
	leaf := i.now.Load().leaf
	return leaf.NotBefore.Add(leaf.NotAfter.Sub(leaf.NotBefore) * 2 / 3)
}

// Renew gets a new certificate for the same node, role and key. It is on disk when Renew returns. A voter signs
// it itself. On an edge, ask sends the request to a voter, using Dial with gv-peer/1 and AskToRenew. Existing
// connections keep the old one.
func (i *Identity) Renew(ctx context.Context, ask func(ctx context.Context, request []byte) ([]byte, error)) error {
	request, err := newRequest(i.self.Node, i.key)
	if err != nil {
		return err
	}
	var der []byte
	if i.authority != nil {
		der, err = i.authority.issue(i.self.Node, i.self.Role, publicOf(i.key), i.time())
	} else {
		der, err = ask(ctx, request)
	}
	if err != nil {
		return err
	}
	return i.change(func(h *holding) (*holding, error) {
		next, err := h.with(der)
		if err == nil && !isValid(next.leaf, i.time()) {
			return nil, fmt.Errorf("new certificate: is valid from %s to %s, but not now; check the clocks of this node and the voters",
				next.leaf.NotBefore.Format(time.RFC3339), next.leaf.NotAfter.Format(time.RFC3339))
		}
		return next, err
	})
}

// Expired reports whether other nodes reject this node's certificate because of its age. That includes one from
// the future, which was issued while the date was wrong.
func (i *Identity) Expired() bool { return !i.Insecure() && !i.valid() }

// AskWithToken asks each seed once for a new certificate, for Renew. It works with an expired certificate, because the
// token authenticates the node. The node keeps its role.
func (i *Identity) AskWithToken(ctx context.Context, j Joining) (certificate []byte, err error) {
	j.Role = i.Role()
	if j.Token.Role.ReadOnly() && !j.Token.Role.includes(j.Role) {
		return nil, refuse(ReasonRole, "%s is for the role %s, but this node has the role %s", j.Token, j.Token.Role, j.Role)
	}
	if _, err := j.prepare(i.options); err != nil {
		return nil, err
	}
	answer, err := j.round(ctx, i.options, i.key)
	if err != nil {
		return nil, err
	}
	return answer.Certificate, nil
}

// KeepFresh renews the certificate whenever necessary, until ctx is done, and returns ctx's error. After a
// failure it retries, and the node continues with the old certificate.
func (i *Identity) KeepFresh(ctx context.Context, ask func(ctx context.Context, request []byte) ([]byte, error), logger *slog.Logger) error {
	for {
		if err := i.awaitRenewal(ctx); err != nil {
			return err
		}
		if err := i.renewNow(ctx, ask, logger); err != nil {
			return err
		}
	}
}

// Recheck makes KeepFresh renew the certificate at once if it has become invalid, as it does when a wrong date is corrected.
func (i *Identity) Recheck() {
	notify.Wake(i.recheck)
}

// awaitRenewal waits until the certificate should be renewed, plus a random time, so that nodes that joined
// together don't renew together.
func (i *Identity) awaitRenewal(ctx context.Context) error {
	at := i.RenewAt().Add(rand.N(i.Expires().Sub(i.RenewAt()) / 10))
	for i.valid() {
		left := at.Sub(i.time())
		if left <= 0 {
			break
		}
		select {
		case <-time.After(min(left, renewCheck)):
		case <-i.recheck:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return ctx.Err()
}

// valid reports whether the certificate is valid according to this node's clock.
func (i *Identity) valid() bool { return isValid(i.now.Load().leaf, i.time()) }

func isValid(leaf *x509.Certificate, now time.Time) bool {
	return now.After(leaf.NotBefore) && now.Before(leaf.NotAfter)
}

// renewNow retries until it succeeds, a corrected clock makes it unnecessary, or ctx is done.
func (i *Identity) renewNow(ctx context.Context, ask func(context.Context, []byte) ([]byte, error), logger *slog.Logger) error {
	waits := sleep.Backoff{Least: leastRenewWait, Most: mostRenewWait}
	urgent := sleep.Backoff{Least: leastJoinWait, Most: mostJoinWait}
	told := -1
	for {
		attempt, cancel := context.WithTimeout(ctx, renewTimeout)
		err := i.Renew(attempt, ask)
		cancel()
		if err == nil {
			logger.Info("certificate renewed", "expires", i.Expires())
			return nil
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if stage := i.alarmStage(); stage > told {
			told = stage
			logger.Log(ctx, levelOf(stage), "certificate not renewed", "expires", i.Expires(), "err", err)
		}
		wait := waits.Next()
		if refusal, is := errors.AsType[*Refusal](err); i.Expired() && !(is && refusal.Final() && refusal.Reason != ReasonClock) {
			wait = urgent.Next() // the node is cut off until it succeeds
		}
		if !sleep.For(ctx, wait) || i.valid() && i.time().Before(i.RenewAt()) {
			return ctx.Err()
		}
	}
}

// alarmStage returns how many of the times in alarms have been reached.
func (i *Identity) alarmStage() (stage int) {
	left := i.Expires().Sub(i.time())
	for _, alarm := range alarms {
		if left <= alarm {
			stage++
		}
	}
	return stage
}

// levelOf returns the log level: a warning before the first alarm, then an error.
func levelOf(stage int) slog.Level {
	if stage == 0 {
		return slog.LevelWarn
	}
	return slog.LevelError
}

// renew issues a new certificate to a member. Node and role come from the authenticated connection, and the
// request must have the same key.
func (s *JoinServer) renew(w http.ResponseWriter, r *http.Request) {
	certificate, err := s.renewed(w, r)
	if err != nil {
		s.Logger.Warn("renewal refused", "from", r.RemoteAddr, "err", err)
		reply(w, nil, err)
		return
	}
	w.Header().Set("Content-Type", "application/pkix-cert")
	w.Write(certificate) // an error means that the peer is gone, and will retry
}

func (s *JoinServer) renewed(w http.ResponseWriter, r *http.Request) ([]byte, error) {
	peer, known := PeerFrom(r.Context())
	authority := s.Self.Authority()
	switch {
	case !known:
		return nil, refuse(ReasonRequest, "renewal: only for members, but the peer sent no certificate")
	case s.Self.denied(peer.Node):
		return nil, refuse(ReasonRevoked, "renewal: node %s was revoked", peer.Node)
	case authority == nil:
		return nil, refuse(ReasonVoter, "renewal: node %s is an edge; only a voter can do it", s.Self.Node())
	}
	request, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxJoinRequest))
	if err != nil {
		return nil, refuse(ReasonRequest, "renewal: %v", err)
	}
	key, err := requestKey(request)
	if err != nil {
		return nil, refuse(ReasonRequest, "renewal: %v", err)
	}
	if peer.Key != (PublicKey{}) && peer.Key != PublicKey(key) {
		return nil, refuse(ReasonTaken, "renewal: node %s requested a different key; a node's id is bound to its key", peer.Node)
	}
	der, err := authority.issue(peer.Node, peer.Role, key, s.Self.time())
	if err != nil {
		return nil, errors.Join(refuse(ReasonFault, "renewal: the voter could not sign"), err)
	}
	return der, nil
}
