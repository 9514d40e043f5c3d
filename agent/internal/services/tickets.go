package services

import (
	"context"
	"time"

	"grapevine/agent/secrets"
	"grapevine/internal/sleep"
)

// ticketService gives the gateway new keys for TLS session tickets and session cookies at the start of each period.
func (s *Set) ticketService() service { return service{run: s.renewTickets} }

func (s *Set) renewTickets(ctx context.Context) error {
	for {
		now := s.Clock.Now()
		s.useTickets(now)
		if !sleep.For(ctx, now.Truncate(secrets.TicketPeriod).Add(secrets.TicketPeriod).Sub(now)) {
			return nil
		}
	}
}

func (s *Set) useTickets(now time.Time) {
	s.gateway.Certificates().SetTicketKeys(s.o.Secrets.TicketKeys(now))
	s.gateway.SetSessionKeys(s.o.Secrets.SessionKeys(now))
}

// reopenSecrets makes the gateway decrypt the secrets again. It is called when the node has received other keys.
func (s *Set) reopenSecrets() {
	s.gateway.ReopenSecrets()
	s.useTickets(s.Clock.Now())
}
