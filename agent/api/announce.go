package api

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"net"
	"net/http"
	"strings"
	"time"

	"grapevine/agent/access"
	"grapevine/agent/announcing"
	"grapevine/gateway/spec"
)

// Default time limits of a drain handshake.
const (
	clientDrain   = 5 * time.Second
	operatorDrain = 30 * time.Second
)

// typeLines is the media type of JSON objects separated by newlines.
const typeLines = "application/x-ndjson"

// Beaten is the response to a PATCH of a lease.
type Beaten struct {
	Status string `json:"status" doc:"the state that the agent sees the instance in"`
}

func leaseOperations(a *API) []operation {
	noSuchLease := answer{status: 404, text: "not_found: there is no such lease, or it has ended", document: Problem{}}
	drainTimeout := param{name: "timeout", text: "how long to wait for the gateways; 5s by default, at most 10m"}
	return []operation{
		{
			name: "announce", method: http.MethodPost, path: "/v1/announce", serve: a.announce, endless: true,
			role: access.RoleAnnounce, scope: allKeys,
			summary: "Announce an instance for as long as the connection is open",
			text: "The body is an instance with its routeId, and optionally its instanceId. The response stays open: its connection is the lease, and " +
				"when it closes for any reason, the instance is withdrawn everywhere immediately. Each line of it is an event, and clients ignore " +
				"events that they don't know: accepted (Accepted) first, then applied (AppliedEvent), status (StatusChange), " +
				"draining (Draining) and drained (Drained) as they happen, alive (Alive) after 10 s without another event, and one of superseded, " +
				"withdrawn, restarting and disconnected (Ended) last. An instance with a tunnel also gets dial (Dial), and alive after 2 s. " +
				"gateway/config/announce decides by the bearer token in Authorization what may be announced.",
			bearer: true,
			body:   &body{types: []string{typeJSON}, document: spec.Instance{}, limit: announcing.MaxBody},
			answers: []answer{
				{status: 200, text: "the events, one JSON object per line", media: typeLines},
				{status: 403, text: "denied: gateway/config/announce does not allow it; or forbidden_host, forbidden_origin as for other requests", document: Problem{}},
				tooLarge,
				{status: 422, text: "invalid: faults lists everything that is wrong", document: Problem{}},
				{status: 429, text: "too_many_instances: the node has reached its limit of instances", document: Problem{}},
				{status: 503, text: "not_ready: the agent is stopping, or can't check the token yet; no_quorum: it can't check the token without a leader. Try again", document: Problem{}},
			},
		},
		tunnelOperation(a),
		{
			name: "getLease", method: http.MethodGet, path: "/v1/announce/{lease}", serve: a.lease,
			role: access.RoleAnnounce, scope: allKeys, withoutLeader: true,
			summary: "What the agent knows about an announced instance",
			answers: []answer{{status: 200, text: "the lease", document: announcing.State{}}, noSuchLease},
		},
		{
			name: "beat", method: http.MethodPatch, path: "/v1/announce/{lease}", serve: a.beat,
			role: access.RoleAnnounce, scope: allKeys, withoutLeader: true,
			summary: "Report the state of the instance",
			text:    "This is the heartbeat. Fields that are left out do not change.",
			body:    &body{types: []string{typeJSON, typePatch}, document: announcing.Heartbeat{}, limit: maxSmallBody},
			answers: []answer{{status: 200, text: "the state that the agent sees the instance in", document: Beaten{}}, badRequest, noSuchLease},
		},
		{
			name: "drainLease", method: http.MethodPost, path: "/v1/announce/{lease}/drain", serve: a.drainLease,
			role: access.RoleAnnounce, scope: allKeys, withoutLeader: true,
			summary: "Drain the instance, before its process ends",
			text: "Answers once every live gateway has confirmed that it sends the instance no more requests, or when the timeout is over; the status is 200 " +
				"in both cases. The instance remains in the state draining until its connection ends. Repeating the request waits again.",
			params:  []param{drainTimeout},
			answers: []answer{{status: 200, text: "the confirmations of the gateways", document: announcing.Handshake{}}, badRequest, noSuchLease},
		},
		{
			name: "withdrawLease", method: http.MethodDelete, path: "/v1/announce/{lease}", serve: a.withdraw,
			role: access.RoleAnnounce, scope: allKeys, withoutLeader: true,
			summary: "Withdraw the instance immediately",
			text:    "Requests that it is still handling may fail. Drain it first to avoid that.",
			answers: []answer{{status: 204, text: "it is withdrawn"}, noSuchLease},
		},
	}
}

func announceFailure(err error) *failure {
	var (
		denied   *announcing.DeniedError
		many     *announcing.TooManyError
		missing  *announcing.NoLeaseError
		refused  *announcing.RefusedError
		stopping *announcing.StoppingError
		invalid  *announcing.InvalidError
	)
	switch {
	case errors.As(err, &denied):
		return codeDenied.errorf("%v", denied)
	case errors.As(err, &many):
		return codeTooMany.errorf("%v", many)
	case errors.As(err, &missing):
		return codeNotFound.errorf("%v", missing)
	case errors.As(err, &refused):
		return codeRefused.errorf("%v", refused)
	case errors.As(err, &stopping):
		return codeNotReady.errorf("%v", stopping)
	case errors.As(err, &invalid):
		return codeBadRequest.errorf("%v", invalid)
	}
	return nil
}

func (a *API) leases(c *call) (*announcing.Leases, error) {
	switch {
	case a.Leases == nil:
		return nil, codeRefused.errorf("this node does not accept announcements")
	case c.listener == Peers:
		return nil, codeRefused.errorf("a lease exists only on the node where the instance was announced, so requests for it can't be forwarded")
	}
	return a.Leases, nil
}

// announce holds a lease until the connection ends.
func (a *API) announce(c *call) error {
	leases, err := a.leases(c)
	if err != nil {
		return err
	}
	data, err := c.read(announcing.MaxBody)
	if err != nil {
		return err
	}
	wanted, err := announcing.Parse(data)
	if err == nil {
		err = a.checkBackends(&spec.Decoded{Key: string(wanted.Key), Value: &wanted.Instance})
	}
	if err == nil {
		err = a.checkAnnounced(c, &wanted)
	}
	if err != nil {
		return err
	}
	detectSilence(c.r)
	if c.listener.onTCP() {
		wanted.From = c.r.RemoteAddr
	}
	wanted.Remote = c.listener == Remote
	lease, accepted, err := leases.Announce(c.r.Context(), wanted, announcing.HashToken(bearer(c.r)))
	if err != nil {
		return err
	}
	defer lease.Close()
	c.w.Header().Set("Content-Type", typeLines)
	c.w.Header().Set("Cache-Control", "no-store")
	return c.tell(lease, accepted)
}

// tell sends events until the last one, or until the client is gone, which is no error.
func (c *call) tell(lease *announcing.Lease, event announcing.Event) error {
	for ctx := c.r.Context(); ; {
		var line bytes.Buffer
		if err := encode(&line, event); err != nil {
			return err
		}
		if _, err := line.WriteTo(c.w); err != nil {
			return nil
		}
		if http.NewResponseController(c.w).Flush() != nil {
			return nil
		}
		if _, last := event.(announcing.Ended); last {
			return nil
		}
		var err error
		if event, err = lease.Next(ctx); err != nil {
			return nil
		}
	}
}

func bearer(r *http.Request) string {
	scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	if !strings.EqualFold(scheme, "Bearer") {
		return ""
	}
	return strings.TrimSpace(token)
}

// Limits for a silent connection. A host that lost its power or its network does not close its connections. The
// probes end before the next keepalive event is due. After that, the kernel waits for its acknowledgment
// instead, and the count starts again.
const (
	probeAfter  = 3 * time.Second
	probeEvery  = 2 * time.Second
	probeCount  = 3
	probeUnsent = probeAfter + probeCount*probeEvery - probeEvery/2 // checked when the next probe would be due
)

// detectSilence makes the kernel detect within seconds that the other end of a TCP connection is gone. For a
// unix socket, the kernel always detects it immediately.
func detectSilence(r *http.Request) {
	conn, ok := r.Context().Value(connKey{}).(*net.TCPConn)
	if !ok {
		return
	}
	// If this fails, writes to the stream detect it a little later.
	_ = conn.SetKeepAliveConfig(net.KeepAliveConfig{Enable: true, Idle: probeAfter, Interval: probeEvery, Count: probeCount})
	_ = boundUnsent(conn, probeUnsent)
}

func (a *API) lease(c *call) error {
	lease, err := a.leaseOf(c)
	if err == nil {
		c.answer(http.StatusOK, lease.State())
	}
	return err
}

func (a *API) leaseOf(c *call) (*announcing.Lease, error) {
	leases, err := a.leases(c)
	if err != nil {
		return nil, err
	}
	return leases.Lease(c.rest)
}

func (a *API) beat(c *call) error {
	lease, err := a.leaseOf(c)
	if err != nil {
		return err
	}
	var beat announcing.Heartbeat
	if err := c.document(maxSmallBody, &beat); err != nil {
		return err
	}
	status, err := lease.Beat(beat)
	if err == nil {
		c.answer(http.StatusOK, Beaten{status})
	}
	return err
}

func (a *API) drainLease(c *call) error {
	lease, err := a.leaseOf(c)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(c.r.Context(), cmp.Or(c.timeout, clientDrain))
	defer cancel()
	handshake, err := lease.Drain(ctx, announcing.ByClient, "its process is about to end")
	if err == nil {
		c.answer(http.StatusOK, handshake)
	}
	return err
}

func (a *API) withdraw(c *call) error {
	lease, err := a.leaseOf(c)
	if err != nil {
		return err
	}
	lease.Withdraw()
	c.w.WriteHeader(http.StatusNoContent)
	return nil
}
