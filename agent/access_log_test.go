package agent

import (
	"bytes"
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/gateway/accesslog"
	"grapevine/gateway/exchange"
	"grapevine/gateway/spec"
)

// slowOutput is a buffer whose writes take one second each.
type slowOutput struct{ bytes.Buffer }

func (o *slowOutput) Write(p []byte) (int, error) {
	time.Sleep(time.Second)
	return o.Buffer.Write(p)
}

// If the agent gets a second stop signal during the shutdown, it still writes the last lines of the access log.
func TestForcedStopWritesTheAccessLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out slowOutput
		var log bytes.Buffer
		a := &Agent{access: accesslog.New(&out), logger: slog.New(slog.NewTextHandler(&log, nil))}
		a.forced, a.force = context.WithCancel(t.Context())
		stop := a.startAccessLog()
		a.access.Log(accesslog.NewPolicy(&spec.AccessLog{}), &exchange.Exchange{}, nil)
		a.Force()
		stop()
		if log.Len() > 0 || out.Len() == 0 {
			t.Errorf("%d bytes of the access log were written, and the log contains %q", out.Len(), &log)
		}
	})
}
