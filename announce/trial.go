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

// ReportTrial tells the cluster the result of the instance's trial. why says why it has failed, for the event instance.rejected, and is "" if
// it has passed. Without a connection to an agent, the cluster learns nothing.
func (a *Announcer) ReportTrial(ctx context.Context, why string) {
	if l := a.currentLease(); l != nil {
		ctx, cancel := context.WithTimeout(ctx, attempt)
		defer cancel()
		_ = l.call(ctx, http.MethodPatch, "", heartbeat{FailedTrial: why, PassedTrial: why == ""}, nil) // the deploy matters more than the event
	}
}

func (a *Announcer) currentLease() *lease {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.lease
}
