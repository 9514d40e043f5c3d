package wiring

import (
	"crypto/rand"
	"slices"
	"strings"
	"sync"
	"time"

	"grapevine/agent/acme"
	"grapevine/agent/events"
	"grapevine/internal/base/xslices"
)

const (
	// maxHostEvents limits the events that wait for the reporter, which collects them each second. The oldest are dropped.
	maxHostEvents = 200
	// hostEventLifetime is how long they wait.
	hostEventLifetime = time.Minute
)

// hostEvents has the latest changes of the states of hosts, which this node has made as the leader.
type hostEvents struct {
	mu     sync.Mutex     // guards recent
	recent []events.Event // the newest first
}

func (s *Set) recordHostState(h acme.HostStatus) {
	e := events.Event{
		ID: strings.ToLower(rand.Text()), Time: s.Clock.Now().UTC(), Subject: events.Subject{Certificate: s.Gateway.HideVariables(h.Host)}, Reason: h.Reason,
	}
	switch h.State {
	case acme.HostWaiting:
		e.Kind, e.Text = events.CertificateWaiting, e.Subject.String()+" waits for DNS"
	case acme.HostOrdered:
		e.Kind, e.Text = events.CertificateOrdered, e.Subject.String()+" is ordered"
	case acme.HostServed:
		e.Kind, e.Text = events.CertificateServed, e.Subject.String()+" is served"
	}
	if e.Reason != "" {
		e.Text += ": " + e.Reason
	}
	s.hostEvents.add(e)
}

func (h *hostEvents) add(e events.Event) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.recent = slices.Insert(xslices.First(h.recent, maxHostEvents-1), 0, e)
}

func (h *hostEvents) since(t time.Time) []events.Event {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.recent = slices.DeleteFunc(h.recent, func(e events.Event) bool { return e.Time.Before(t) })
	return slices.Clone(h.recent)
}
