package announce

import (
	"context"
	"errors"
	"time"

	"grapevine/internal/base/reach"
)

// This file lets an announcement switch to a new token without a gap. When Config.FindToken returns another token, the instance
// is announced on a second connection, which then replaces the first.

// tokenPoll is the interval at which Config.FindToken is called.
const tokenPoll = time.Second

// renewal is a lease that has replaced one with an earlier token.
type renewal struct {
	lease    *lease
	accepted event
}

func (c *Config) token() string {
	if c.FindToken == nil {
		return c.Token
	}
	return c.FindToken()
}

// openWithToken announces the instance with the current token. If that fails for any reason, it tries the token that was accepted
// last. That includes errors that don't come from the agent: a token with a line break can't even be sent.
func (a *Announcer) openWithToken(ctx context.Context, p reach.Address, it announcement) (*lease, event, error) {
	to := access{agent: p, client: clientOf(a.dial, p, a.config), token: a.config.token()}
	l, accepted, err := open(ctx, a.life, to, it)
	hasOther := a.lastToken != "" && a.lastToken != to.token
	if err != nil && hasOther {
		to.token = a.lastToken
		if l, accepted, err := open(ctx, a.life, to, it); err == nil {
			return l, accepted, nil
		}
	}
	return l, accepted, err
}

// keep holds a lease, and then each lease that replaces it for a new token. It returns why the last one ended.
func (a *Announcer) keep(l *lease) error {
	for {
		next, err := a.hold(l)
		if next == nil {
			return err
		}
		if errors.Is(err, ErrWithdrawn) && !errors.As(err, new(retryError)) { // an administrator withdrew the instance during the renewal
			next.lease.close()
			return err
		}
		l = next.lease
		a.accept(l, next.accepted)
		a.beatNow() // a new weight may have gone to the old lease
		a.log.Info("announced with a new token", "instance", next.accepted.InstanceID)
	}
}

// watchToken replaces a lease when the token changes. It returns nil if the lease ends first.
func (a *Announcer) watchToken(l *lease) *renewal {
	logged := l.token
	for pause := tokenPoll; ; {
		select {
		case <-l.ctx.Done():
			return nil
		case <-time.After(pause):
		}
		pause = tokenPoll
		token := a.config.token()
		if token == l.token || a.isDraining() {
			continue
		}
		next, err := a.renew(l, token)
		if err == nil {
			l.cancel(errEnded)
			return next
		}
		if token != logged && a.life.Err() == nil {
			a.log.Warn("the new token was not accepted; keeping the old one, and trying again", "err", err)
			logged = token
		}
		pause = reach.LongestPause
	}
}

// renew announces the instance again at the agent of its lease. Drains and other changes wait meanwhile, because the
// announcement would undo them.
func (a *Announcer) renew(old *lease, token string) (*renewal, error) {
	a.mu.Lock()
	a.lease = nil
	it := a.announcement()
	a.mu.Unlock()
	it.Address = old.address
	to := old.access
	to.token = token
	l, accepted, err := open(a.life, a.life, to, it) // the agent ends the old lease before it responds
	if err != nil {
		a.setLease(old)
		return nil, err
	}
	return &renewal{l, accepted}, nil
}
