package agent

import (
	"context"
	"errors"
)

// Exit codes of the errors that Open and Run return.
const (
	exitFailure = 1 // a port, the lock, the data directory
	exitUsage   = 2 // a flag or an environment variable
	exitInvalid = 3 // a static file
	exitFenced  = 11
)

type exitError struct {
	error
	code int
}

// ExitCode returns the exit code for the process.
func (e exitError) ExitCode() int { return e.code }

// Unwrap returns the cause.
func (e exitError) Unwrap() error { return e.error }

// exit returns err with an exit code, unless it is nil or already has one.
func exit(code int, err error) error {
	if err == nil || errors.As(err, new(exitError)) {
		return err
	}
	return exitError{err, code}
}

var errStopped = errors.New("stopped before the agent was ready")

// orStop calls work, which can't be interrupted and may take many seconds with large files. If ctx is done
// first, orStop immediately returns errStopped, and calls abandoned when work has ended. The caller must then
// not use anything that work uses.
func orStop(ctx context.Context, work func() error, abandoned func()) error {
	done, stopped := make(chan error), make(chan struct{})
	go func() {
		err := work()
		select {
		case done <- err:
		case <-stopped:
			abandoned()
		}
	}()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		close(stopped)
		return errStopped
	}
}
