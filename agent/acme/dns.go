package acme

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"time"

	"github.com/mholt/acmez/v3/acme"

	"grapevine/internal/base/sleep"
)

// commandTimeout is the time limit for one call of the command.
const commandTimeout = 2 * time.Minute

// dnsSolver answers dns-01 with a command that the operator provides. It is called as the command of lego's provider "exec":
//
//	COMMAND present _acme-challenge.example.com. VALUE
//	COMMAND cleanup _acme-challenge.example.com. VALUE
type dnsSolver struct{ *term }

// Present adds the TXT record.
func (s dnsSolver) Present(ctx context.Context, challenge acme.Challenge) error {
	return s.run(ctx, "present", challenge)
}

// Wait waits until the authoritative servers have the record.
func (s dnsSolver) Wait(ctx context.Context, _ acme.Challenge) error {
	if !sleep.For(ctx, s.config.DNSWait) {
		return ctx.Err()
	}
	return nil
}

// CleanUp removes the TXT record, also if the order was canceled.
func (s dnsSolver) CleanUp(_ context.Context, challenge acme.Challenge) error {
	ctx, cancel := outlast(s.running)
	defer cancel()
	err := s.run(ctx, "cleanup", challenge)
	if err != nil {
		s.o.Logger.Warn("can't remove the DNS record of a challenge; remove it yourself", "record", challenge.DNS01TXTRecordName(), "err", err)
	}
	return err
}

func (s dnsSolver) run(ctx context.Context, verb string, challenge acme.Challenge) error {
	if s.o.DNSCommand == "" {
		return errors.New("dns-01 needs a command that changes DNS records: start the agents with --acme-dns-command")
	}
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	command := exec.CommandContext(ctx, s.o.DNSCommand, verb, challenge.DNS01TXTRecordName()+".", challenge.DNS01KeyAuthorization())
	command.WaitDelay = time.Second // a child process may keep the output open
	output, err := command.CombinedOutput()
	if err != nil {
		return fmt.Errorf("%s %s: %w: %.500s", s.o.DNSCommand, verb, err, bytes.TrimSpace(output))
	}
	return nil
}
