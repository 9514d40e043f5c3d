// Package tokenservice warns before a token of the API expires, and finds the tokens that can be deleted.
package tokenservice

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"grapevine/agent/apitoken"
	"grapevine/agent/events"
	"grapevine/agent/service"
	"grapevine/gateway/certs"
	"grapevine/internal/base/escape"
	"grapevine/internal/base/finding"
	"grapevine/internal/base/xslices"
)

// Announcers knows the tokens with which services are announced to this node. The zero value is ready for use.
type Announcers struct {
	uses sync.Map // a set of *use
	node *service.Node
}

type use struct {
	token   *apitoken.Token
	service string
}

// Add records that a token keeps a service announced, until end is called. a and token may be nil.
func (a *Announcers) Add(token *apitoken.Token, service string) (end func()) {
	if a == nil || token == nil {
		return func() {}
	}
	u := &use{token, service}
	a.uses.Store(u, nil)
	return func() { a.uses.Delete(u) }
}

// Service returns the alarms, their events and the metric. It also answers ServicesOf for other nodes.
func (a *Announcers) Service(n *service.Node) service.Service {
	a.node = n
	callServices.Serve(n.Router, func(_ context.Context, token string) ([]string, error) { return a.ownServices(token), nil })
	alarms := func() finding.Alarms { return a.alarms(n.Clock.Now()) }
	gauge := service.Gauge("grapevine_expiring_tokens", "Tokens and client certificates that keep services announced to this node, and expire soon. `agent status` names them.",
		func() float64 { return float64(len(alarms())) })
	problems := func() []events.Problem { return problemsOf(alarms()) }
	return service.Service{Alarms: alarms, Problems: problems, Metrics: []prometheus.Collector{gauge}}
}

func problemsOf(alarms finding.Alarms) (problems []events.Problem) {
	for _, alarm := range alarms {
		problems = append(problems, events.Problem{Kind: events.TokenExpiring, Subject: events.Subject{Token: alarm.Subject}, Reason: alarm.Text})
	}
	return problems
}

func (a *Announcers) alarms(now time.Time) (alarms finding.Alarms) {
	tokens, services := map[string]*apitoken.Token{}, map[string][]string{}
	for key := range a.uses.Range {
		u := key.(*use)
		if t := u.token; !t.Expires.IsZero() && t.Expires.Sub(now) <= min(certs.ExpiryWarning, t.Expires.Sub(t.Created)/3) {
			tokens[t.Name] = t
			services[t.Name] = append(services[t.Name], u.service)
		}
	}
	for name, t := range xslices.ByKey(tokens) {
		kind := "token"
		if t.Hash == "" {
			kind = "client certificate"
		}
		slices.Sort(services[name])
		alarm := alarms.Add(finding.TokenExpiring, "%s %s expires on %s, which withdraws the instances of %s",
			kind, name, t.Expires.UTC().Format(time.RFC3339), escape.CutList(slices.Compact(services[name]), 5))
		alarm.Subject = name
		alarm.Remedy = "announce them with a new " + kind
	}
	return alarms
}
