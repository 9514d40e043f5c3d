package controller

import (
	"context"
	"errors"
	"net/http"
	"time"

	"grapevine/agent/kubernetes/kube"
	"grapevine/agent/kubernetes/kuberoutes"
	"grapevine/internal/base/notify"
	"grapevine/internal/base/reach"
	"grapevine/internal/base/sleep"
)

// giveUpAfter is how long a session tries to read a kind again. The next session also reads the kubeconfig again.
const giveUpAfter = time.Minute

// errOutdated means that a list is missing or out of date, so that nothing may be written.
var errOutdated = errors.New("not all resources are current")

// failure is why a list is out of date. The zero value is none.
type failure struct {
	err   error // of the last attempt
	since time.Time
}

func (f failure) isThrottled() bool { return kube.StatusCode(f.err) == http.StatusTooManyRequests }

// isBrief reports whether the other nodes should still stand by. A takeover lists all kinds, which adds to an overload.
func (f failure) isBrief() bool {
	return time.Since(f.since) < reportAfter || f.isThrottled() && time.Since(f.since) < giveUpAfter
}

// endsSession reports whether a new client is more likely to help than another attempt.
func (f failure) endsSession() bool {
	return kube.StatusCode(f.err) == http.StatusUnauthorized || f.err != nil && !f.isThrottled() && time.Since(f.since) >= giveUpAfter
}

// retry repeats an attempt to read a kind, or the served versions if kind is nil, and records its failures. The client
// adds the pause that the API server asks for.
func (r *resources) retry(ctx context.Context, kind *kuberoutes.Kind, attempt func() error) error {
	for backoff := new(reach.Backoff); ; {
		began := time.Now()
		err := attempt()
		if ctx.Err() != nil || errors.Is(err, errVersionsChanged) || r.setFailure(kind, err).endsSession() {
			return err
		}
		backoff.Held(time.Since(began))
		if !sleep.For(ctx, backoff.Pause()) {
			return context.Cause(ctx)
		}
	}
}

// setFailure records the result of an attempt, and returns the failure so far.
func (r *resources) setFailure(kind *kuberoutes.Kind, err error) failure {
	r.mu.Lock()
	defer r.mu.Unlock()
	f, failed := r.failures[kind]
	if failed != (err != nil) {
		f.since = time.Now()
		notify.Wake(r.changed)
		notify.Wake(r.progress)
	}
	f.err = err
	r.failures[kind] = f
	if err == nil {
		delete(r.failures, kind)
	}
	return f
}

// oldestFailure also reports whether all kinds are listed and current.
func (r *resources) oldestFailure() (oldest failure, current bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, f := range r.failures {
		if oldest.err == nil || f.since.Before(oldest.since) {
			oldest = f
		}
	}
	return oldest, r.isCurrent()
}

// isCurrent needs mu.
func (r *resources) isCurrent() bool { return len(r.known) == len(r.kinds) && len(r.failures) == 0 }
