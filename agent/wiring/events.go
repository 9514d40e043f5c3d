package wiring

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"grapevine/agent/events"
	"grapevine/agent/events/webhook"
	"grapevine/agent/service"
	"grapevine/agent/service/rolloutservice"
	"grapevine/gateway"
	"grapevine/gateway/certs"
	"grapevine/gateway/maintenance"
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/gateway/upstream"
	"grapevine/internal/base/userinput"
)

// eventService records when problems begin and end, and sends these events to webhooks.
func (s *Set) eventService() service.Service {
	o := events.Options{ID: s.ID, Name: s.Name, File: s.env.EventsFile, Logger: s.Logger, Clock: s.Clock, Crashes: s.Crashes.Events}
	if s.cluster != nil {
		o.Cluster = events.NodePeers{Cluster: s.Peers}
	}
	if s.Gateway != nil {
		o.Gateway = eventSource{s, webhook.Client{Dial: s.Gateway.DialContext, UserAgent: "grapevine/" + s.Version}}
	}
	s.Events = events.New(o)
	running, finish := context.WithCancel(context.Background())
	finishing, abort := context.WithCancel(context.Background())
	s.stopEvents = func(ctx context.Context) {
		finish()
		defer context.AfterFunc(ctx, abort)()
		<-finishing.Done()
	}
	events.Serve(s.Router, s.Events)
	return service.Service{
		Run: func(ctx context.Context) error {
			s.Events.Run(running, finishing)
			abort()
			<-ctx.Done()
			return nil
		},
		Metrics: []prometheus.Collector{
			service.Counter("grapevine_events_total", "Events that this node has recorded for the cluster. `agent events` lists them.", s.Events.Recorded),
			service.Counter("grapevine_webhook_failures_total", "Failed attempts of this node to send events to a webhook. `agent events` has the reasons.", s.Events.WebhookFailures),
		},
	}
}

// StopEvents waits until the recorder has handed over its work, or ctx is done.
func (s *Set) StopEvents(ctx context.Context) { s.stopEvents(ctx) }

// eventSource implements events.Gateway.
type eventSource struct {
	*Set
	webhook.Client
}

func (s eventSource) Config() events.Config {
	table := s.Gateway.Table()
	secret := func(ref spec.SecretRef) string { return userinput.SecretText(table.Secret(spec.TLSRef(ref))) }
	section := table.Events()
	config := events.Config{
		Source: string(section.Source), RecoverAfter: cmp.Or(time.Duration(section.RecoverAfter), spec.DefaultRecoverAfter),
		Webhooks: map[string]events.Webhook{},
	}
	for name, w := range section.Webhooks {
		hook := events.Webhook{Kinds: w.Kinds, Target: webhook.Target{
			URL: string(w.URL), Secret: secret(w.Secret), Roots: userinput.SecretText(table.Secret(w.CA)), Headers: map[string]string{},
		}}
		if ref := w.URL.Secret(); ref != "" {
			hook.URL = secret(ref)
		}
		if w.Format != "json" {
			hook.Chat = webhook.Chat(w.Format)
		}
		for header, ref := range w.Headers {
			hook.Headers[string(header)] = secret(ref)
		}
		config.Webhooks[string(name)] = hook
	}
	return config
}

func (s eventSource) Problems() []events.Problem {
	problems := slices.Concat(s.certificateProblems(), s.forgottenMaintenances(), s.plannedMaintenances())
	for _, one := range s.services {
		if one.Problems != nil {
			problems = append(problems, one.Problems()...)
		}
	}
	if s.cluster != nil {
		for _, p := range s.cluster.NodeProblems() {
			kind := events.NodeUnreachable
			if p.Behind {
				kind = events.NodeBehind
			}
			problems = append(problems, events.Problem{Kind: kind, Subject: events.Subject{Node: p.Name, NodeID: p.ID}, Reason: p.Reason})
		}
	}
	for _, f := range s.Gateway.FailedDestinations() {
		problems = append(problems, events.Problem{Kind: events.DestinationFailed, Subject: events.Subject{Cluster: f.Cluster, Destination: f.Address}, Reason: f.Reason})
	}
	for _, id := range s.Gateway.OpenBreakers() {
		problems = append(problems, events.Problem{Kind: events.BreakerOpened, Subject: events.Subject{Cluster: id}, Reason: s.whyBreakerIsOpen(id)})
	}
	hide := s.Gateway.HideVariables // an event is recorded once, for all readers and webhooks
	for i := range problems {
		p := &problems[i]
		p.Subject.Destination, p.Subject.Certificate, p.Reason = hide(p.Subject.Destination), hide(p.Subject.Certificate), hide(p.Reason)
	}
	return problems
}

func (s eventSource) whyBreakerIsOpen(id string) string {
	cluster, _ := s.Gateway.Table().Cluster(id)
	if cluster.Breaker == nil || cluster.Breaker.Why == "" { // it has just closed, or only an earlier table has it
		return "too many requests failed"
	}
	return cluster.Breaker.Why
}

func (s eventSource) certificateProblems() (problems []events.Problem) {
	add := func(kind events.Kind, name, reason string) {
		problems = append(problems, events.Problem{Kind: kind, Subject: events.Subject{Certificate: name}, Reason: reason})
	}
	validUntil := func(end time.Time) string { return "it is valid until " + end.UTC().Format(time.RFC3339) }
	for _, p := range s.acme.Problems() {
		add(events.CertificateFailed, cmp.Or(p.Host, "from ACME"), p.Error)
	}
	for _, p := range s.env.CertificateProblems() {
		add(events.CertificateFailed, p.Path, p.Text)
	}
	for _, c := range s.Gateway.Certificates().Expiring() {
		if c.Layer != certs.ACME { // these are renewed automatically
			add(events.CertificateExpiring, c.Name, validUntil(c.NotAfter))
		}
	}
	if s.cluster != nil {
		if expires, overdue := s.cluster.CertificateOverdue(); overdue {
			add(events.CertificateFailed, "of node "+s.Name, validUntil(expires))
		}
	}
	return problems
}

func (s eventSource) forgottenMaintenances() (problems []events.Problem) {
	for _, m := range s.Gateway.Table().ForgottenMaintenance(s.Clock.Now()) {
		p := events.Problem{Kind: events.MaintenanceForgotten, Subject: events.Subject{Cluster: m.Cluster}}
		p.Reason = cmp.Or(m.By, "somebody") + " started it at " + m.Since.UTC().Format(time.RFC3339) + " without an end"
		if m.Reason != "" {
			p.Reason += " (" + m.Reason + ")"
		}
		if m.Scope == maintenance.ScopeNode {
			p.Subject.Node = s.Name
		}
		problems = append(problems, p)
	}
	return problems
}

// plannedMaintenances returns the planned maintenances that are running. They are no faults, but begin and end like problems.
func (s eventSource) plannedMaintenances() (problems []events.Problem) {
	for _, m := range s.Gateway.Table().Maintenance() {
		if m.From == nil || m.State != maintenance.On {
			continue
		}
		reason := cmp.Or(m.By, "somebody") + " planned it until " + m.Until.UTC().Format(time.RFC3339)
		if m.Reason != "" {
			reason += " (" + m.Reason + ")"
		}
		problems = append(problems, events.Problem{Kind: events.MaintenanceBegan, Subject: events.Subject{Cluster: m.Cluster}, Reason: reason})
	}
	return problems
}

func (s eventSource) Removed(e events.Event) bool {
	if e.Kind == events.RouteFailed {
		return s.routeRemoved(e)
	}
	if e.Kind != events.DestinationFailed && e.Kind != events.BreakerOpened {
		return false
	}
	cluster, found := s.Gateway.Table().Cluster(e.Subject.Cluster)
	if !found { // the cluster may exist only in the files of other nodes
		return slices.Contains(e.SeenBy, s.Name)
	}
	return lacksSubject(cluster, e.Kind, s.withAddress(cluster, e.Subject))
}

func (s eventSource) routeRemoved(e events.Event) bool {
	table := s.Gateway.Table()
	if slices.ContainsFunc(table.Routes(), func(r gateway.RouteStatus) bool { return r.ID == e.Subject.Route }) {
		return false
	}
	// Otherwise, the route may exist only in the files of other nodes.
	return slices.Contains(e.SeenBy, s.Name) || table.Dependencies(e.Subject.Route).Stopped != ""
}

// Evidence implements events.Gateway.
func (s eventSource) Evidence(p events.Problem) events.Evidence {
	cluster, found := s.Gateway.Table().Cluster(p.Subject.Cluster)
	p.Subject = s.withAddress(cluster, p.Subject)
	switch {
	case s.Gateway.Table().StateBehind(p.Subject.Route, p.Subject.Cluster) == plan.ServiceDown:
		return events.Down
	case !found || lacksSubject(cluster, p.Kind, p.Subject):
		return events.Absent
	case s.Gateway.IsHealthy(p.Subject.Cluster, p.Subject.Destination):
		return events.Works
	}
	return events.Untried
}

// Serves reports whether a subject depends on an announced service that is serving.
func (s eventSource) Serves(subject events.Subject) bool {
	return s.Gateway.Table().StateBehind(subject.Route, subject.Cluster) == plan.ServiceServing
}

// Recovered reports whether the clients of a subject were served after its last outage.
func (s eventSource) Recovered(subject events.Subject) bool { return s.Outages.Recovered(subject) }

// withAddress returns a subject with the real address of its destination, in which Problems has hidden variables.
func (s eventSource) withAddress(c upstream.LiveCluster, subject events.Subject) events.Subject {
	for _, d := range c.Destinations {
		if s.Gateway.HideVariables(d.Address) == subject.Destination {
			subject.Destination = d.Address
			break
		}
	}
	return subject
}

// lacksSubject reports whether a cluster has lost the circuit breaker or the destination that a problem is about.
func lacksSubject(c upstream.LiveCluster, kind events.Kind, subject events.Subject) bool {
	if kind == events.BreakerOpened {
		return c.Breaker == nil
	}
	return !slices.ContainsFunc(c.Destinations, func(d upstream.ForwardDestination) bool { return d.Address == subject.Destination })
}

// Decisions implements events.Gateway.
func (s eventSource) Decisions() []events.Event {
	quotas, hosts := s.quotaEvents.Events(s.Gateway.Usage().Quotas, s.Gateway.HideVariables), s.hostEvents.since(s.Clock.Now().Add(-hostEventLifetime))
	return slices.Concat(quotas, rolloutservice.Decisions(s.Store.View()), hosts)
}
