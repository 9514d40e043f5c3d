package announce

import (
	"context"
	"errors"
	"net/http"
)

// ReadReports decodes what the gateways know about the instances of the service into out. The document is the response to
// GET /v1/announce/{lease}/reports. It fails while there is no connection to an agent.
func (a *Announcer) ReadReports(ctx context.Context, out any) error {
	l := a.currentLease()
	if l == nil {
		return errors.New("announce: there is no connection to an agent")
	}
	return l.call(ctx, http.MethodGet, "/reports", nil, out)
}

// ReportFailedTrial tells the cluster why the instance is about to be withdrawn, for the event instance.rejected. Without a connection
// to an agent, there is no event.
func (a *Announcer) ReportFailedTrial(ctx context.Context, why string) {
	if l := a.currentLease(); l != nil {
		ctx, cancel := context.WithTimeout(ctx, attempt)
		defer cancel()
		_ = l.call(ctx, http.MethodPatch, "", heartbeat{FailedTrial: why}, nil) // the withdrawal matters more than the event
	}
}

func (a *Announcer) currentLease() *lease {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.lease
}
