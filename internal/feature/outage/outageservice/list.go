package outageservice

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"grapevine/agent/events"
	"grapevine/internal/base/finding"
	"grapevine/internal/feature/outage"
	"grapevine/kv"
)

// Outage is a subject whose clients are not served. Its text doesn't name the subject.
type Outage struct {
	finding.Finding
	Subject events.Subject // without the values of variables
	Host    string         // with them
	Reason  string         // of most failures
	Change  string         // the last revision before it, or ""
}

// List returns the outages, that of the whole gateway first. They name only changes of keys that sees accepts. w may be nil.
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
		if strings.HasPrefix(t.Recent.Reason, outage.Handshake) {
			o.Remedy = "agent certs list"
		}
		o.addChange(commits, t.Noticed, sees)
		o.Text = fmt.Sprintf("since %s, requests end mostly with %s%s", o.Since.Format(time.RFC3339), t.Recent.Reason, o.Text)
		all = append(all, o)
	}
	return all
}

func (w *Watcher) about(subject string) Outage {
	o := Outage{Finding: finding.Finding{Code: "outage", Severity: finding.Critical, Remedy: "agent tail"}}
	if id, is := strings.CutPrefix(subject, outage.RoutePrefix); is {
		o.Subject.Route = id
		o.Remedy += " --route " + id
	}
	if host, is := strings.CutPrefix(subject, outage.HostPrefix); is {
		o.Host, o.Subject.Host = host, host
		if w.node.Gateway != nil {
			o.Subject.Host = w.node.Gateway.HideVariables(host)
		}
	}
	return o
}

// addChange names the last visible change until a time. It doesn't advise a rollback, because a restriction may be intended.
func (o *Outage) addChange(commits []kv.Commit, until time.Time, sees func(kv.Key) bool) {
	for _, commit := range slices.Backward(commits) {
		for _, effect := range commit.Effects {
			if key := effect.Entry.Key; !commit.At.After(until) && sees(key) {
				by, _ := kv.AuthorOf(commit.By)
				if commit.At.After(o.Since) { // within the first step
					o.Since = commit.At.UTC().Truncate(time.Second)
				}
				o.Change = commit.Rev.String()
				o.Text += fmt.Sprintf("; the last change before it was revision %d (%s) by %s at %s", commit.Rev.Rev, key, cmp.Or(by, "somebody"), commit.At.UTC().Format(time.RFC3339))
				return
			}
		}
	}
}

func (w *Watcher) problems() (all []events.Problem) {
	for _, o := range w.List(func(kv.Key) bool { return true }) {
		if w.node.Peers == nil || w.node.Peers.LowestLevel() >= level {
			all = append(all, events.Problem{Kind: events.OutageBegan, Subject: o.Subject, Reason: o.Text})
		}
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
