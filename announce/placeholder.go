package announce

import (
	"context"
	"log/slog"
	"time"
)

// placeholderWithin limits how long Placeholder.End waits for the gateways.
const placeholderWithin = 2 * time.Second

// Placeholder is an announcement for an instance that is still starting. It gets no requests, but keeps the service's route in
// place. So if the service has run before, its requests get 503 instead of going to a broader route.
type Placeholder struct {
	life     context.Context
	withdraw context.CancelFunc
	started  chan *Announcer // receives nil if the agent has refused it
}

// StartPlaceholder announces a placeholder for the instance that c describes, and doesn't wait. The caller must call End. Errors
// are ignored, because the instance works without a placeholder. A real problem is reported when it fails the instance's own
// announcement.
func StartPlaceholder(c Config) *Placeholder {
	p := &Placeholder{started: make(chan *Announcer, 1)}
	p.life, p.withdraw = context.WithCancel(context.Background())
	go func() {
		a, _ := Start(p.life, Config{ // it has a separate id, because the id of the instance may still belong to the previous version
			Agent: c.Agent, TLS: c.TLS, Token: c.Token, FindToken: c.FindToken, Route: c.Route, Hosts: c.Hosts, Path: c.Path,
			Drain: -1, Logger: slog.New(slog.DiscardHandler), starting: true,
		})
		p.started <- a
	}()
	return p
}

// OnChange is for the instance's Config.OnChange. It withdraws the placeholder once all gateways serve the instance.
func (p *Placeholder) OnChange(s Status) {
	if s.Applied > 0 && s.Applied >= s.Of {
		p.withdraw()
	}
}

// End withdraws the placeholder, and must be called once. If the service then has no instance, it counts as down, as after a
// crash. Pass stopped if the start was interrupted on purpose. The service then counts as cleanly stopped.
func (p *Placeholder) End(stopped bool) {
	defer p.withdraw()
	defer time.AfterFunc(placeholderWithin, p.withdraw).Stop()
	a := <-p.started
	if a == nil {
		return
	}
	defer a.Close()
	if a.Status().State == Connecting {
		return
	}
	select { // wait for the gateways: one that never sees the placeholder would not notice its end either
	case <-a.Ready():
	case <-a.Done():
	}
	if stopped && p.life.Err() == nil {
		_, _ = a.Drain(p.life) // a gateway that misses the drain only reports the service as down
	}
}
