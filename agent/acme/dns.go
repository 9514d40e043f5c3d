package acme

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"time"

	"github.com/mholt/acmez/v3/acme"

	"grapevine/agent/internal/dnsprovider"
	"grapevine/internal/base/sleep"
)

// dnsTimeout is the time limit for adding or removing a record.
const dnsTimeout = 2 * time.Minute

// dnsSolver answers the dns-01 challenges of one order, one at a time. It uses the provider for records in its zone, and
// otherwise a command of the operator. That is called as the command of lego's provider "exec":
//
//	COMMAND present _acme-challenge.example.com. VALUE
//	COMMAND cleanup _acme-challenge.example.com. VALUE
type dnsSolver struct {
	*term
	byCommand bool   // the command has been asked to add the record
	record    string // the name that the provider has been asked to add; empty: none
	added     bool   // the provider has confirmed it
}

// Present adds the TXT record.
func (s *dnsSolver) Present(ctx context.Context, challenge acme.Challenge) error {
	*s = dnsSolver{term: s.term}
	ctx, cancel := context.WithTimeout(ctx, dnsTimeout)
	defer cancel()
	if s.config.DNSProvider != nil {
		err := s.add(ctx, challenge)
		if !errors.Is(err, dnsprovider.ErrOutsideZone) || s.o.DNSCommand == "" {
			return err
		}
	}
	if s.o.DNSCommand == "" {
		return errors.New("dns-01 needs a way to change DNS records: set dnsProvider in gateway/config/acme, or start the agents with --acme-dns-command")
	}
	s.byCommand = true
	return s.run(ctx, "present", challenge)
}

func (s *dnsSolver) add(ctx context.Context, challenge acme.Challenge) (err error) {
	provider := s.config.DNSProvider
	if s.record, err = provider.Locate(ctx, strings.ToLower(challenge.DNS01TXTRecordName())); err != nil {
		return err
	}
	if err := provider.Service.Add(ctx, provider.Zone, s.record, challenge.DNS01KeyAuthorization()); err != nil {
		return fmt.Errorf("can't add the TXT record %s: %w", s.record, err)
	}
	s.added = true
	return nil
}

// Wait waits until the authoritative servers have the record.
func (s *dnsSolver) Wait(ctx context.Context, _ acme.Challenge) error {
	if !sleep.For(ctx, s.config.DNSWait) {
		return ctx.Err()
	}
	return nil
}

// CleanUp removes the TXT record, also if the order was canceled.
func (s *dnsSolver) CleanUp(_ context.Context, challenge acme.Challenge) (err error) {
	ctx, cancel := outlast(s.running)
	defer cancel()
	ctx, stop := context.WithTimeout(ctx, dnsTimeout)
	defer stop()
	switch provider := s.config.DNSProvider; {
	case s.byCommand:
		err = s.run(ctx, "cleanup", challenge)
	case s.record != "": // also after a failure, which may have come after the change
		err = provider.Service.Remove(ctx, provider.Zone, s.record, challenge.DNS01KeyAuthorization())
	}
	if err != nil && (s.byCommand || s.added) {
		s.o.Logger.Warn("can't remove the DNS record of a challenge; remove it yourself", "record", cmp.Or(s.record, challenge.DNS01TXTRecordName()), "err", err)
	}
	return err
}

func (s *dnsSolver) run(ctx context.Context, verb string, challenge acme.Challenge) error {
	command := exec.CommandContext(ctx, s.o.DNSCommand, verb, challenge.DNS01TXTRecordName()+".", challenge.DNS01KeyAuthorization())
	command.WaitDelay = time.Second // a child process may keep the output open
	output, err := command.CombinedOutput()
	if err != nil {
		return fmt.Errorf("%s %s: %w: %.500s", s.o.DNSCommand, verb, err, bytes.TrimSpace(output))
	}
	return nil
}
