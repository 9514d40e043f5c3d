package upstream

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"grapevine/gateway/exchange"
	"grapevine/gateway/plan"
	"grapevine/gateway/protocol/attempt"
	"grapevine/gateway/spec"
	"grapevine/internal/base/sleep"
)

// instance is a backend without a network.
type instance struct {
	address spec.Address
	fields  string       // further fields of its destination
	mode    atomic.Value // hang, refuse, reset, partial, vanish, a status, or one with Retry-After such as "503 for 30"
	client  *poolClient
	// brokenPaths fail like badEndpoint. It may be nil.
	brokenPaths *regexp.Regexp
	// connecting and handshake are the durations of these steps. If both are 0, requests find open connections.
	connecting, handshake time.Duration
	// received counts the requests that it has accepted, and served those with status 200.
	received, served atomic.Int64
}

func (i *instance) RoundTrip(x *exchange.Exchange, b bounds) error {
	mode := i.mode.Load().(string)
	if mode == "refuse" {
		return &exchange.AttemptError{Phase: exchange.PhaseConnect, Err: syscall.ECONNREFUSED}
	}
	if mode == "vanish" || i.connecting+i.handshake > 0 {
		err := attempt.Wait(x, func(ctx context.Context) error { return i.connect(ctx, b.Connect) })
		switch {
		case x.Context().Err() != nil:
			return &exchange.AttemptError{Phase: exchange.PhaseClientGone, Err: x.Context().Err()}
		case err != nil:
			return &exchange.AttemptError{Phase: exchange.PhaseConnect, Err: exchange.ErrTimeout}
		}
		mode = strings.Replace(mode, "vanish", "200", 1) // it has returned meanwhile
	}
	if mode == "200" && i.isBroken(string(x.Request.Target)) {
		mode = "502"
	}
	i.received.Add(1)
	if x.Request.Body != nil {
		io.Copy(io.Discard, x.Request.Body)
	}
	takes := 20 * time.Millisecond
	if mode == "hang" {
		takes = b.Timeout
	}
	switch {
	case !sleep.For(x.Context(), takes):
		return &exchange.AttemptError{Phase: exchange.PhaseClientGone, Err: x.Context().Err()}
	case mode == "hang":
		return &exchange.AttemptError{Phase: exchange.PhaseTimeout, Err: exchange.ErrTimeout}
	case mode == "reset":
		return &exchange.AttemptError{Phase: exchange.PhaseExchange, Err: syscall.ECONNRESET}
	case mode == "partial":
		return &exchange.AttemptError{Phase: exchange.PhaseExchange, Err: io.ErrUnexpectedEOF, Answered: true}
	case mode == "200":
		i.served.Add(1)
	}
	status, pause, hasPause := strings.Cut(mode, " for ")
	x.Response.Status, _ = strconv.Atoi(status)
	x.Response.Fields = nil
	if hasPause {
		x.Response.Fields = exchange.Fields{{Name: []byte("retry-after"), Value: []byte(pause)}}
	}
	return nil
}

// badEndpoint ends the paths that fail at all instances.
const badEndpoint = "/bad"

func (i *instance) isBroken(path string) bool {
	return strings.HasSuffix(path, badEndpoint) || (i.brokenPaths != nil && i.brokenPaths.MatchString(path))
}

func (i *instance) connect(ctx context.Context, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	conn, err := i.client.connector.dial(ctx)
	if err != nil {
		return err
	}
	conn.Close()
	sleep.For(ctx, i.handshake)
	return ctx.Err()
}

func (i *instance) Close() {}

func (i *instance) Drain(func(net.Addr) bool) int { return 0 }

// dial opens a connection that serves a health check. The path /blind succeeds although requests fail.
func (i *instance) dial(ctx context.Context) (net.Conn, error) {
	// TCP repeats its SYN after 1, 3 and 7 seconds, and so reaches a host that has returned.
	for pause := time.Second; i.mode.Load() == "vanish"; pause *= 2 {
		if !sleep.For(ctx, pause) {
			return nil, ctx.Err()
		}
	}
	mode := i.mode.Load()
	if i.connecting > 0 && !sleep.For(ctx, i.connecting) {
		return nil, ctx.Err()
	}
	if mode == "refuse" {
		return nil, syscall.ECONNREFUSED
	}
	near, far := net.Pipe()
	go func() {
		defer far.Close()
		request, err := http.ReadRequest(bufio.NewReader(far))
		switch {
		case err != nil:
		case mode == "200" || request.URL.Path == "/blind":
			io.WriteString(far, "HTTP/1.1 204 OK\r\n\r\n")
		case mode == "hang":
			io.Copy(io.Discard, far)
		}
	}()
	return near, nil
}

// service is the cluster c of the route r, and its clients. It needs fake time.
type service struct {
	*fixture
	settings  string // further fields of the cluster, each after a comma
	instances []*instance
	started   int
	rate      int // requests a second
	clients   sync.WaitGroup

	sent, lost, rejected atomic.Int64 // rejected by the breaker, and also lost
}

const (
	withBreaker   = `,"resilience":{"circuitBreaker":{}}`
	withBreakerOn = `,"resilience":{"circuitBreaker":{"failureThreshold":0.5}}`
)

func newService(t *testing.T, instances int, settings string) *service {
	s := &service{fixture: newFixture(t), settings: settings, rate: 10}
	t.Cleanup(func() {
		s.clients.Wait()
		time.Sleep(minSilence + exchange.SafeIdle) // until the spare connections are closed
	})
	for range instances {
		s.instances = append(s.instances, s.newInstance())
	}
	s.deploy()
	s.put("gateway/routes/r", `{"path":"/r","cluster":"c","timeout":"5s"}`)
	return s
}

func (s *service) newInstance() *instance {
	s.started++
	i := &instance{address: spec.Address(fmt.Sprint("http://10.0.0.", s.started))}
	i.mode.Store("200")
	i.client = &poolClient{upstream: i, connector: connector{connect: i.dial}}
	i.client.dial = i.client.connector.dial
	s.registry.pool(i.address, nil, "", socketConfined).created.Store(i.client)
	return i
}

// deploy writes the cluster with the current instances.
func (s *service) deploy() {
	var list []string
	for n, i := range s.instances {
		list = append(list, fmt.Sprintf(`"d%02d":{"address":%q%s}`, n, i.address, i.fields))
	}
	s.put("gateway/clusters/c", `{"destinations":{`+strings.Join(list, ",")+`}`+s.settings+`}`)
	if faults := s.plan.Results.Get("gateway/clusters/c").Faults; len(faults) > 0 {
		s.t.Fatal(faults)
	}
}

func setMode(mode string, instances ...*instance) {
	for _, i := range instances {
		i.mode.Store(mode)
	}
}

// send starts a request, which change may modify.
func (s *service) send(change ...func(*exchange.Exchange)) {
	route := s.plan.Results.Get(plan.RoutePrefix + "r").Route
	c, policy := s.clusters[s.plan.Resolve(route.Cluster)], NewPolicy(s.plan.Settings, route, route.Cluster.Policy)
	x := new(exchange.Exchange)
	x.Reset(s.t.Context())
	x.Request.Method, x.Request.Target = "GET", fmt.Append(nil, "/", s.sent.Add(1))
	for _, f := range change {
		f(x)
	}
	s.clients.Go(func() {
		c.Forward(x, &policy)
		if x.Response.Status != 200 || x.Reason != "" {
			s.lost.Add(1)
		}
		if x.Reason == "circuit_open" {
			s.rejected.Add(1)
		}
		x.Finish(nil)
	})
}

// withDeadline makes a request a gRPC call. If cancels is set, its client leaves just before the deadline.
func withDeadline(deadline time.Duration, cancels bool) func(*exchange.Exchange) {
	return func(x *exchange.Exchange) {
		x.Started = time.Now()
		x.Request.Method, x.Request.Protocol = "POST", "2"
		x.Request.Fields.Set("Content-Type", []byte("application/grpc"))
		x.Request.Fields.Set("Grpc-Timeout", fmt.Append(nil, deadline.Milliseconds(), "m"))
		if cancels {
			leavingAfter(deadline - 15*time.Millisecond)(x)
		}
	}
}

func leavingAfter(timeout time.Duration) func(*exchange.Exchange) {
	return func(x *exchange.Exchange) {
		ctx, cancel := context.WithCancel(x.Context())
		time.AfterFunc(timeout, cancel)
		x.SetContext(ctx)
	}
}

// run sends requests for some seconds, and doesn't wait for the last ones.
func (s *service) run(seconds int, change ...func(*exchange.Exchange)) {
	for range seconds * s.rate {
		time.Sleep(time.Second / time.Duration(s.rate))
		s.send(change...)
	}
}

// resetCounts waits for the requests in flight first.
func (s *service) resetCounts() {
	s.clients.Wait()
	s.lost.Store(0)
	s.rejected.Store(0)
	for _, i := range s.instances {
		i.received.Store(0)
		i.served.Store(0)
	}
}

func (s *service) wantBetween(what string, count *atomic.Int64, least, most int) {
	s.t.Helper()
	if got := int(count.Load()); got < least || got > most {
		s.t.Errorf("%s: %d, want %d to %d", what, got, least, most)
	}
}

func (s *service) wantBreaker(when, want string) {
	s.t.Helper()
	if got := s.cluster("c").breaker.State().String(); got != want {
		s.t.Fatalf("%s, the breaker is %s, want %s", when, got, want)
	}
}
