package agent

import (
	"context"
	"log/slog"
	"time"

	"grapevine/internal/base/logqueue"
)

// accessTimeout limits how long the agent waits for the output of the access log to accept the last lines.
const accessTimeout = 2 * time.Second

// logTimeout limits how long the agent waits for the output of the log to accept the last lines.
const logTimeout = 2 * time.Second

// startLog writes log lines until stop is called. stop waits for the last lines, up to logTimeout.
func (a *Agent) startLog(queue *logqueue.Queue) (stop func()) {
	logger := slog.New(a.logs)
	queue.Resumed = func(dropped uint64) {
		logger.Warn("log lines were dropped because the output was too slow", "dropped", dropped)
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = queue.Run(ctx) // if the log can't be written, the error can't be logged either
	}()
	return func() {
		cancel()
		select {
		case <-done:
		case <-time.After(logTimeout):
		}
	}
}

// startAccessLog writes lines of the access log until stop is called. stop waits for the last lines, up to accessTimeout.
func (a *Agent) startAccessLog() (stop func()) {
	if a.access == nil {
		return func() {}
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- a.access.Run(ctx) }()
	return func() {
		cancel()
		select {
		case err := <-done:
			if err != nil {
				a.logger.Warn("the last lines of the access log are lost", "err", err)
			}
		case <-time.After(accessTimeout): // a second signal doesn't shorten this wait, so that no line is lost
			a.logger.Warn("the last lines of the access log are lost because the output was too slow")
		}
	}
}
