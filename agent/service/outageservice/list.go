package outageservice

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"grapevine/agent/events"
	"grapevine/gateway/plan"
	"grapevine/gateway/telemetry/outage"
	"grapevine/internal/base/finding"
	"grapevine/kv"
)

// Outage is a subject whose clients are not served. Its text doesn't name the subject.
type Outage struct {
	finding.Finding
	Subject events.Subject // without the values of variables
	Host    string         // with them
	Reason  string         // of most failures
	Change  kv.Rev         // the last revision before it that can have caused it, or zero
	Track   string         // its key in outage.Tracks

	noticed time.Time
	after   kv.Rev              // the last revision before it
	uses    outage.Dependencies // of its route
}

// ID returns the name of the subject that ParseID accepts.
func (o Outage) ID() string {
	switch {
	case o.Subject.Route != "":
		return "route:" + o.Subject.Route
	case o.Host != "":
		return "host:" + o.Subject.Host
	}
	return "gateway"
}

// SharesCause reports whether two outages have begun together, and for the same reason.
func (o Outage) SharesCause(other Outage) bool {
	return o.Reason == other.Reason && o.after == other.after && o.noticed.Sub(other.noticed).Abs() <= time.Minute
}

// List returns the outages, an outage of the whole gateway first. They name only changes of keys that sees accepts. w may be nil.
func (w *Watcher) List(sees func(kv.Key) bool) (all []Outage) {
	if w == nil {
		return nil
	}
	tracks := w.current().down().Tracks
	if len(tracks) == 0 {
		return nil
	}
	commits, _ := w.node.Store.History("gateway/", kv.Rev{}, 0) // only a first revision can be compacted
	for _, subject := range slices.Backward(slices.Sorted(maps.Keys(tracks))) {
		t, o := tracks[subject], w.about(subject)
		o.Reason = t.Recent.Reason
		o.Since = t.Noticed.Add(-outage.Step).UTC().Truncate(time.Second)
		o.Remedy = nextStep(o.Subject.Route, t.Recent)
		o.noticed = t.Noticed
		last, _ := lastChange(commits, t.Noticed, sees)
		o.after = last.Rev
		if o.Subject.Route != "" {
			o.uses = w.dependencies(o.Subject.Route)
		}
		all = append(all, o)
	}
	for i := range all {
		o := &all[i]
		affects := w.affecting(o, all)
		commit, key := lastChange(commits, o.noticed, func(key kv.Key) bool { return sees(key) && affects(string(key)) })
		uses := o.withStoppedService(all, sees)
		o.Text = uses.Stop()
		if uses.Stopped == "" || commit.At.After(uses.StoppedAt) { // a stop explains the outage better than an earlier change
			o.addChange(commit, key)
		}
		symptom := "requests fail, for example with " + o.Reason
		if o.Reason == "client_gone" {
			symptom = "the backend doesn't answer before clients give up (client_gone)"
		}
		if by := o.uses.HiddenBy; by != "" && sees(kv.Key(plan.RoutePrefix+by)) {
			symptom += fmt.Sprintf("; route %s gets all requests of route %s", by, o.Subject.Route)
		}
		o.Text = fmt.Sprintf("since %s, %s%s", o.Since.Format(time.RFC3339), symptom, o.Text)
	}
	return all
}

// nextStep returns the command that shows the failures of an outage. route may be "".
func nextStep(route string, failures outage.Counts) string {
	command := "agent tail --recent"
	switch reason := failures.Reason; {
	case strings.HasPrefix(reason, outage.Handshake):
		return "agent certs list"
	case reason == "no_route":
		return command + " --status 404"
	case strings.HasPrefix(reason, "status 4"): // nodes don't keep these responses of backends
		command = "agent tail --" + reason
	}
	if route != "" && failures.Lost < failures.Failed/2 { // lost requests have another route, or none
		command += " --route " + route
	}
	return command
}

// NarrowedRoutes returns the sorted ids of the routes that have lost a part of their requests through a change. w may be nil.
func (w *Watcher) NarrowedRoutes() (ids []string) {
	if w == nil {
		return nil
	}
	for subject, t := range w.current().Tracks {
		if t.Narrowed() {
			ids = append(ids, strings.TrimPrefix(subject, outage.RoutePrefix))
		}
	}
	slices.Sort(ids)
	return ids
}

// NarrowedSince returns when the loss of one of NarrowedRoutes was noticed.
func (w *Watcher) NarrowedSince(id string) time.Time {
	return w.current().Tracks[outage.RoutePrefix+id].Loss.Noticed
}

// FailingRoutes returns the routes whose clients keep coming and fail, even if they are still too few for an outage. w may be nil.
func (w *Watcher) FailingRoutes() (ids []string) {
	if w == nil {
		return nil
	}
	for subject, t := range w.current().Tracks {
		id, isRoute := strings.CutPrefix(subject, outage.RoutePrefix)
		if isRoute && t.Recent.Failed > 0 && t.Silence <= time.Minute {
			ids = append(ids, id)
		}
	}
	return ids
}

func (w *Watcher) about(subject string) Outage {
	o := Outage{Track: subject, Finding: finding.Finding{Code: finding.Outage.Code, Severity: finding.Outage.Severity}}
	if id, is := strings.CutPrefix(subject, outage.RoutePrefix); is {
		o.Subject.Route = id
	}
	if host, is := strings.CutPrefix(subject, outage.HostPrefix); is {
		o.Host, o.Subject.Host = host, host
		if w.node.Gateway != nil {
			o.Subject.Host = w.node.Gateway.HideVariables(host)
		}
	}
	return o
}

func (w *Watcher) problems() (all []events.Problem) {
	for _, o := range w.List(func(kv.Key) bool { return true }) {
		all = append(all, events.Problem{Kind: events.OutageBegan, Subject: o.Subject, Reason: o.Text})
	}
	return all
}

// Recovered reports whether the last outage of a subject has ended because its clients were served.
func (w *Watcher) Recovered(s events.Subject) bool {
	for subject, t := range w.current().Tracks {
		if t.Recovered && w.about(subject).Subject == s {
			return true
		}
	}
	return false
}
