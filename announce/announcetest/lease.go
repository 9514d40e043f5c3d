package announcetest

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"
)

// aliveEvery is the interval of keep-alive lines, which is the same in a real agent.
const aliveEvery = 10 * time.Second

// tunnelAliveEvery replaces aliveEvery for an instance with a tunnel.
const tunnelAliveEvery = 2 * time.Second

// Announcement is the body of POST /v1/announce. It has the fields that this package supports.
type Announcement struct {
	RouteID          string            `json:"routeId"`
	InstanceID       string            `json:"instanceId"`
	Hosts            []string          `json:"hosts"`
	Path             string            `json:"path"`
	PathRemovePrefix string            `json:"pathRemovePrefix"`
	RequireAuth      bool              `json:"requireAuth"`
	AllowAnonymous   bool              `json:"allowAnonymous"`
	Claims           []Claim           `json:"claims"`
	Address          string            `json:"address"`
	Tunnel           bool              `json:"tunnel"`   // this agent sends no requests through it
	Starting         bool              `json:"starting"` // it is a placeholder
	Version          string            `json:"version"`
	Region           string            `json:"region"`
	Weight           *int              `json:"weight"`
	Status           string            `json:"status"`
	Heartbeat        string            `json:"heartbeat"`
	StartedAt        string            `json:"startedAt"`
	Description      string            `json:"description"`
	Labels           map[string]string `json:"labels"`
	Endpoints        []Endpoint        `json:"endpoints"`
	OpenAPI          string            `json:"openapi"`
}

// Endpoint is a method and a path that an instance serves.
type Endpoint struct {
	Method         string  `json:"method"`
	Path           string  `json:"path"`
	Timeout        string  `json:"timeout"`
	RequireAuth    bool    `json:"requireAuth"`
	AllowAnonymous bool    `json:"allowAnonymous"`
	Claims         []Claim `json:"claims"`
}

// Claim is a claim that a token must have.
type Claim struct {
	Type          string   `json:"type"`
	Value         string   `json:"value"`
	AllowedValues []string `json:"allowedValues"`
}

// Key returns the key under which every node stores the instance.
func (a Announcement) Key() string { return "gateway/instances/" + a.RouteID + "/" + a.InstanceID }

// Heartbeat is the body of PATCH /v1/announce/{lease}.
type Heartbeat struct {
	Status    string   `json:"status"`
	Weight    *int     `json:"weight"`
	InFlight  *int     `json:"inFlight"`
	ErrorRate *float64 `json:"errorRate"`
	Resume    bool     `json:"resume"`
}

// Straggler is a gateway that did not confirm a drain.
type Straggler struct {
	Node string `json:"node"`
	Why  string `json:"why"`
	Busy bool   `json:"busy,omitempty"` // it waits for the response to a write
}

// Problem is an error response.
type Problem struct {
	Status int    `json:"status"`
	Code   string `json:"code"`
	Detail string `json:"detail"`
}

func (p *Problem) answer(w http.ResponseWriter) {
	w.Header().Set("Content-Type", "application/problem+json")
	w.WriteHeader(p.Status)
	json.NewEncoder(w).Encode(p)
}

type lease struct {
	id       string
	instance Instance // guarded by the agent's mu, like drained
	drained  bool
	out      chan []byte
	ended    context.Context
	cut      context.CancelFunc
}

// send queues an event for the connection. If the connection has ended, it drops the event.
func (l *lease) send(e line) {
	select {
	case l.out <- e.encode():
	case <-l.ended.Done():
		return
	}
	switch e["event"] {
	case "superseded", "withdrawn", "restarting":
		l.cut()
	}
}

func (a *Agent) announce(w http.ResponseWriter, r *http.Request) {
	it, problem := a.read(r)
	if problem != nil {
		problem.answer(w)
		return
	}
	token := strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer ")
	l := a.hold(r.Context(), Instance{Announcement: it, Token: token, Draining: it.Status == "draining"})
	defer func() {
		l.cut()
		a.change(func() { delete(a.leases, l.id) })
	}()
	w.Header().Set("Content-Type", "application/x-ndjson")
	a.write(w, l)
}

func (a *Agent) write(w http.ResponseWriter, l *lease) {
	flush := http.NewResponseController(w).Flush
	it := l.instance.Announcement // never modified
	first := append(line{
		"event": "accepted", "lease": l.id, "routeId": it.RouteID, "instanceId": it.InstanceID,
		"node": "01testagent", "incarnation": 1, "key": it.Key(), "effective": nil, "notices": []string{},
	}.encode(), line{"event": "applied", "nodes": Gateways, "of": Gateways}.encode()...)
	w.Write(first)
	flush()
	alive := time.NewTicker(aliveEvery)
	defer alive.Stop()
	if it.Tunnel {
		alive.Reset(tunnelAliveEvery)
	}
	for {
		var data []byte
		select {
		case data = <-l.out:
		case <-alive.C:
			if a.isMute() {
				continue
			}
			data = line{"event": "alive"}.encode()
		case <-l.ended.Done():
			for len(l.out) > 0 { // the last event contains the reason for the end
				w.Write(<-l.out)
			}
			return
		}
		w.Write(data)
		flush()
	}
}

func (a *Agent) isMute() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.mute
}

// read decodes an announcement. Unknown fields are errors.
func (a *Agent) read(r *http.Request) (Announcement, *Problem) {
	var it Announcement
	decoder := json.NewDecoder(io.LimitReader(r.Body, 64<<10))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(&it); err != nil {
		return it, &Problem{http.StatusBadRequest, "bad_request", err.Error()}
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.refusal != nil {
		return it, a.refusal
	}
	needsAddress := !it.Tunnel && !it.Starting
	for _, field := range []struct{ name, value string }{{"routeId", it.RouteID}, {"path", it.Path}, {"address", it.Address}} {
		if field.value == "" && (field.name != "address" || needsAddress) {
			return it, &Problem{http.StatusUnprocessableEntity, "invalid", field.name + ": is missing"}
		}
	}
	return it, nil
}

// hold creates a lease. If the same instance already has a lease, that one ends.
func (a *Agent) hold(ctx context.Context, it Instance) *lease {
	var former *lease
	l := &lease{out: make(chan []byte, 16)} // enough for the lines that a test sends at once
	l.ended, l.cut = context.WithCancel(ctx)
	a.change(func() {
		a.made++
		l.id = fmt.Sprintf("lease-%d", a.made)
		if it.InstanceID == "" {
			it.InstanceID = fmt.Sprintf("made-%d", a.made)
		}
		it.Lease = l.id
		l.instance = it
		for _, other := range a.leases {
			if other.instance.Key() == it.Key() {
				former = other
			}
		}
		if former != nil {
			delete(a.leases, former.id)
		}
		a.leases[l.id] = l
	})
	if former != nil {
		former.send(line{"event": "superseded", "reason": "announced on another connection"})
	}
	return l
}

// find returns the lease of a request, or responds with an error if there is none.
func (a *Agent) find(w http.ResponseWriter, r *http.Request) *lease {
	a.mu.Lock()
	l := a.leases[r.PathValue("lease")]
	a.mu.Unlock()
	if l == nil {
		(&Problem{http.StatusNotFound, "not_found", "no such lease"}).answer(w)
	}
	return l
}

func (a *Agent) patch(w http.ResponseWriter, r *http.Request) {
	var beat Heartbeat
	decoder := json.NewDecoder(io.LimitReader(r.Body, 64<<10))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(&beat); err != nil {
		(&Problem{http.StatusBadRequest, "bad_request", err.Error()}).answer(w)
		return
	}
	l := a.find(w, r)
	if l == nil {
		return
	}
	a.change(func() { l.instance.Last = beat; l.instance.Beats++ })
	if beat.Resume {
		a.change(func() { l.instance.Draining, l.drained = false, false })
		l.send(line{"event": "status", "status": "healthy", "reason": "its client has undone the draining"})
	}
	json.NewEncoder(w).Encode(map[string]string{"status": beat.Status})
}

func (a *Agent) drain(w http.ResponseWriter, r *http.Request) {
	timeout, err := time.ParseDuration(cmp.Or(r.FormValue("timeout"), "5s"))
	if err != nil {
		(&Problem{http.StatusBadRequest, "bad_request", "timeout: " + err.Error()}).answer(w)
		return
	}
	l := a.find(w, r)
	if l == nil {
		return
	}
	var stragglers []Straggler
	a.change(func() {
		stragglers = a.stragglers
		l.instance.Draining = true
		if !l.drained {
			l.drained = true
			a.drains[l.instance.RouteID]++
		}
	})
	l.send(line{"event": "draining", "by": "client", "reason": "asked for"})
	began := time.Now()
	if waitFor(r.Context(), stragglers, timeout) != nil {
		return
	}
	answer := line{
		"confirmed": Gateways - len(stragglers), "of": Gateways,
		"stragglers": append([]Straggler{}, stragglers...), "took": time.Since(began).String(),
	}
	w.Write(answer.encode())
	answer["event"] = "drained"
	l.send(answer)
}

// waitFor simulates how long the agent waits until all gateways have confirmed a drain. Stragglers never confirm
// a drain, so with stragglers, waitFor waits until the timeout.
func waitFor(ctx context.Context, stragglers []Straggler, timeout time.Duration) error {
	if len(stragglers) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	<-ctx.Done()
	if errors.Is(ctx.Err(), context.Canceled) {
		return ctx.Err()
	}
	return nil
}

func (a *Agent) withdraw(w http.ResponseWriter, r *http.Request) {
	if l := a.find(w, r); l != nil {
		l.cut()
		w.WriteHeader(http.StatusNoContent)
	}
}
