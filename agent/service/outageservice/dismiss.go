package outageservice

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"grapevine/agent/apitoken"
	"grapevine/agent/operation"
	"grapevine/gateway/routing"
	"grapevine/gateway/spec"
	"grapevine/gateway/telemetry/outage"
	"grapevine/internal/base/peer"
)

// DismissProblems is the endpoint of this feature.
var DismissProblems = operation.Post("dismissProblems", "/v1/problems/dismiss", apitoken.RoleWrite, operation.AllKeys)

// Dismissal is the body of POST /v1/problems/dismiss.
type Dismissal struct {
	IDs []string `json:"ids" doc:"1 to 100 of: the id of a listed problem, route:ID, host:NAME, or gateway"`
}

// Dismissed is the response to POST /v1/problems/dismiss.
type Dismissed struct {
	Subjects    []string `json:"subjects" doc:"the routes and hosts whose past is forgotten"`
	Unreachable []string `json:"unreachable,omitempty" doc:"the live nodes that have not confirmed it; they learn the outages from the leader"`
}

var callDismiss = peer.Post[[]string, peer.None]("/node/outages/dismiss").Within(outage.Step).ToReadOnly()

const (
	// cleanUpTime is how long a subject without an outage is ignored. Otherwise, its last successes would become a new past.
	cleanUpTime = time.Minute
	// keepDismissed is as long as an outage can last.
	keepDismissed = 24 * time.Hour
	maxDismissed  = 10_000
)

// dismissal says when an operator has dismissed a subject, and until when it is ignored.
type dismissal struct{ at, until time.Time }

// ParseID returns the subject for route:ID, host:NAME or gateway. ok is false for all other texts.
func ParseID(id string) (subject string, ok bool) {
	kind, name, _ := strings.Cut(strings.ToLower(id), ":")
	switch kind {
	case "route":
		_, err := spec.CanonicalKey("gateway/routes/" + name)
		return outage.RoutePrefix + name, err == nil
	case "host":
		host, err := routing.Hostname([]byte(name), nil)
		return outage.HostPrefix + string(host), err == nil && len(host) > 0 && len(host) < 256 && !strings.Contains(name, "*")
	}
	return outage.Gateway, id == "gateway"
}

// ServedHosts returns the hosts under which this node's gateway has served routes that may no longer exist.
func (w *Watcher) ServedHosts(routes []string) []string {
	if w.node.Gateway == nil {
		return nil
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.node.Gateway.ServedHosts(routes)
}

// Dismiss makes all nodes forget the subjects. The judge comes first, because it would bring them back.
func (w *Watcher) Dismiss(ctx context.Context, subjects []string) (Dismissed, error) {
	tell := func(m peer.Member) (err error) {
		if m.Self {
			_, err = w.forget(ctx, subjects)
		} else {
			_, err = callDismiss.Ask(ctx, w.node.Peers, m.ID, subjects)
		}
		return err
	}
	members := w.members()
	judge, others := members[0], members[1:]
	if err := tell(judge); err != nil {
		return Dismissed{}, operation.CodeRefused.Errorf("node %s finds the outages, and has not confirmed the dismissal: %v; try again", judge.Name, err)
	}
	var done Dismissed
	for i, err := range peer.Map(others, peer.AllNodes, tell) {
		if err != nil {
			done.Unreachable = append(done.Unreachable, others[i].Name)
		}
	}
	for _, subject := range subjects {
		done.Subjects = append(done.Subjects, w.about(subject).ID())
	}
	return done, nil
}

// releaseServices leaves the requests of dismissed services to broader routes. The caller must not hold mu.
func (w *Watcher) releaseServices() {
	if w.node.Gateway != nil {
		w.node.Gateway.ReleaseServices(w.GoneOnPurpose)
	}
}

func (w *Watcher) forget(_ context.Context, subjects []string) (peer.None, error) {
	defer w.releaseServices()
	w.mu.Lock()
	defer w.mu.Unlock()
	now := w.node.Clock.Now()
	maps.DeleteFunc(w.dismissed, func(_ string, d dismissal) bool {
		return now.Sub(d.until) > keepDismissed || len(w.dismissed)+len(subjects) > maxDismissed
	})
	if w.state.hasOnlyRoutes(subjects) { // then the gateway's past is theirs
		subjects = append(slices.Clip(subjects), outage.Gateway)
	}
	for _, subject := range subjects {
		w.dismissed[subject] = dismissal{now, now.Add(cleanUpTime)}
		if w.state.Tracks[subject].Down { // only a step that has begun could bring it back
			w.dismissed[subject] = dismissal{now, now.Add(outage.Step)}
		}
	}
	w.state = w.withoutDismissed(w.state)
	return peer.None{}, nil
}

// hasOnlyRoutes reports whether there are tracks of routes, and all of them are among the subjects.
func (s state) hasOnlyRoutes(subjects []string) (found bool) {
	for subject := range s.Tracks {
		if strings.HasPrefix(subject, outage.RoutePrefix) {
			if !slices.Contains(subjects, subject) {
				return false
			}
			found = true
		}
	}
	return found
}

// withoutDismissed is for callers that hold mu.
func (w *Watcher) withoutDismissed(s state) state {
	if len(w.dismissed) > 0 {
		now := w.node.Clock.Now()
		s.Tracks = maps.Clone(s.Tracks)
		maps.DeleteFunc(s.Tracks, func(subject string, _ outage.Track) bool { return w.dismissed[subject].until.After(now) })
	}
	return s
}

// GoneOnPurpose reports whether a dismissal covers a service that has lost its last instance at a time. w may be nil.
func (w *Watcher) GoneOnPurpose(route string, since time.Time) bool {
	if w == nil || since.IsZero() {
		return false
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.dismissed[outage.RoutePrefix+route].until.After(since)
}

// DismissedSince reports whether an operator has dismissed a route at a time of the cluster, or later.
func (w *Watcher) DismissedSince(route string, since time.Time) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return !w.dismissed[outage.RoutePrefix+route].at.Before(since)
}
