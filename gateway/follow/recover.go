package follow

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"time"

	"grapevine/internal/base/reach"
)

func wait(ctx context.Context, d time.Duration) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	}
}

// logLost logs that a stream has ended or an attempt has failed, unless that was logged recently.
func (s *Source) logLost(o *reach.Outage, err error) {
	if suppressed, log := o.Lost(); log {
		s.logger.Warn("lost the agent: serving its last state while reconnecting", "err", err, "suppressed", suppressed)
	}
}

func (s *Source) logFound(o *reach.Outage, p reach.Address) {
	if attempts, log := o.Over(); log {
		s.logger.Info("following an agent", "agent", p.String(), "rev", s.View().Rev().String(), "attempts", attempts)
	}
}

// maxProblem limits how much of an error response is read.
const maxProblem = 64 << 10

// refusal returns the error for an unsuccessful response, which usually contains a problem document (RFC 9457).
func refusal(response *http.Response) error {
	body, _ := io.ReadAll(io.LimitReader(response.Body, maxProblem)) // an incomplete body is still useful
	var problem struct{ Code, Detail string }
	if json.Unmarshal(body, &problem) == nil && problem.Detail != "" {
		if problem.Code == "unauthorized" {
			return errNeedsToken
		}
		return fmt.Errorf("%d %s: %s", response.StatusCode, problem.Code, problem.Detail)
	}
	return fmt.Errorf("%s: not a response of an agent: %.200q", response.Status, body)
}
