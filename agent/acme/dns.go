package acme

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"time"

	"github.com/mholt/acmez/v3/acme"

	"grapevine/agent/acme/dnsprovider"
	"grapevine/internal/base/sleep"
	"grapevine/kv"
)

// dnsTimeout is the time limit for adding or removing a record.
const dnsTimeout = 2 * time.Minute

// dnsSolver answers the dns-01 challenges of one order, one at a time. It uses the provider for records in its zone, and
// otherwise a command of the operator. That is called as the command of lego's provider "exec":
//
//	COMMAND present _acme-challenge.example.com. VALUE
//	COMMAND cleanup _acme-challenge.example.com. VALUE
type dnsSolver struct {
	*host
	record *txtRecord // nil: nobody has been asked to add one
	added  bool       // the provider or the command has confirmed it
}

// Present adds the TXT record.
func (s *dnsSolver) Present(ctx context.Context, challenge acme.Challenge) error {
	*s = dnsSolver{host: s.host}
	defer s.leaveChanges()
	r, err := s.place(ctx, challenge)
	if err != nil {
		return err
	}
	if _, err := s.beginChallenge(ctx, challenge, putJSON(r.key(), r)); err != nil {
		return err
	}
	s.record = &r
	err = s.addTXT(ctx, r)
	s.added = err == nil
	return err
}

// place decides who creates the record of a challenge, and at which name.
func (s *dnsSolver) place(ctx context.Context, challenge acme.Challenge) (txtRecord, error) {
	r := txtRecord{Host: s.name, Name: challenge.DNS01TXTRecordName(), Value: challenge.DNS01KeyAuthorization(), Term: s.began, At: s.o.Now()}
	if s.config.DNSProvider != nil {
		ctx, cancel := context.WithTimeout(ctx, dnsTimeout)
		defer cancel()
		name, err := s.locate(s.config.DNSProvider, ctx, strings.ToLower(r.Name))
		if !errors.Is(err, dnsprovider.ErrOutsideZone) || s.o.DNSCommand == "" {
			r.Name = name
			return r, err
		}
	}
	if s.o.DNSCommand == "" {
		return r, errors.New("dns-01 needs a way to change DNS records: set dnsProvider in gateway/config/acme, or start the agents with --acme-dns-command")
	}
	r.ByCommand = true
	return r, nil
}

// Wait waits until the authoritative servers have the record, and no resolver has an answer without it.
func (s *dnsSolver) Wait(ctx context.Context, _ acme.Challenge) error {
	if !sleep.For(ctx, s.untilVisible(*s.record)) {
		return ctx.Err()
	}
	return nil
}

// CleanUp removes the TXT record, also if the order was canceled, or if a failure may have come after the change.
func (s *dnsSolver) CleanUp(context.Context, acme.Challenge) error {
	if s.record == nil {
		return nil
	}
	ctx, cancel := outlast(s.running)
	defer cancel()
	r := *s.record
	err := s.removeTXT(ctx, r)
	interrupted := ctx.Err() != nil || errors.Is(err, context.DeadlineExceeded)
	switch {
	case err != nil && (s.added || interrupted):
		s.o.Logger.Warn("can't remove the DNS record of a challenge; the leader will try again", "record", r.Name, "err", err)
		s.validation.ending = s.afterRemoval(r, err)
	case s.validation.requested:
		s.validation.ending = s.afterRemoval(r, nil)
	default: // no resolver has seen it
		s.validation.ending = []kv.Op{kv.Delete(r.key())}
	}
	return err
}

func (t *term) addTXT(ctx context.Context, r txtRecord) error {
	if r.ByCommand {
		return t.run(ctx, "present", r)
	}
	ctx, cancel := context.WithTimeout(ctx, dnsTimeout)
	defer cancel()
	provider := t.config.DNSProvider
	if err := provider.Service.Add(ctx, provider.Zone, r.Name, r.Value); err != nil {
		return fmt.Errorf("can't add the TXT record %s: %w", r.Name, err)
	}
	return nil
}

// removeTXT returns an error if the removal is worth another attempt. A command that has failed is not run again.
func (t *term) removeTXT(ctx context.Context, r txtRecord) error {
	switch {
	case r.ByCommand && t.o.DNSCommand != "":
		err := t.run(ctx, "cleanup", r)
		if err == nil || ctx.Err() != nil {
			return err
		}
		t.abandon(r, err)
	case !r.ByCommand && t.config != nil && t.config.DNSProvider.InZone(r.Name):
		ctx, cancel := context.WithTimeout(ctx, dnsTimeout)
		defer cancel()
		provider := t.config.DNSProvider
		if err := provider.Service.Remove(ctx, provider.Zone, r.Name, r.Value); err != nil {
			return errors.Join(err, ctx.Err())
		}
	default:
		t.abandon(r, errors.New("its provider or command is no longer configured"))
	}
	return nil
}

func (t *term) abandon(r txtRecord, err error) {
	t.o.Logger.Warn("can't remove the DNS record of a challenge; remove it yourself", "record", r.Name, "err", err)
}

// run runs the command. Like lego, it runs one at a time, because many rewrite a whole zone.
func (m *Manager) run(ctx context.Context, verb string, r txtRecord) error {
	select {
	case m.command <- struct{}{}:
		defer func() { <-m.command }()
	case <-ctx.Done():
		return ctx.Err()
	}
	ctx, cancel := context.WithTimeout(ctx, dnsTimeout)
	defer cancel()
	command := exec.CommandContext(ctx, m.o.DNSCommand, verb, r.Name+".", r.Value)
	command.WaitDelay = time.Second // a child process may keep the output open
	output, err := command.CombinedOutput()
	if err != nil {
		return fmt.Errorf("%s %s: %w: %.500s", m.o.DNSCommand, verb, err, bytes.TrimSpace(output))
	}
	return nil
}
