package follow

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strconv"
	"sync"
	"time"

	"grapevine/gateway/followers"
	"grapevine/gateway/spec"
	"grapevine/internal/base/reach"
	"grapevine/internal/base/sse"
	"grapevine/kv"
)

const (
	// connectTimeout limits an attempt to connect, from the dial to the response's head.
	connectTimeout = 5 * time.Second
	// idleTimeout is the maximum time without data from the agent: three times the interval of 15 s at which it
	// sends comments as keep-alives.
	idleTimeout = 45 * time.Second
)

var (
	errNoAnswer = fmt.Errorf("no answer within %v", connectTimeout)
	errSilent   = fmt.Errorf("no data from the agent for %v", idleTimeout)
	errClosed   = errors.New("the agent closed the connection")

	errNeedsToken = errors.New("the agent asks for a token, which an embedded gateway can't send: " +
		"set AGENT_ADDR to unix://PATH of the agent's socket, and run as a user who may open it, such as a member of the group grapevine")
)

// Options are the options for New. The zero value follows the agent on this host.
type Options struct {
	// Agent is unix:///path/agent.sock or http://host:port. If it is "", the environment variable AGENT_ADDR is
	// used, else the first existing socket of ./grapevine-data/agent.sock and /run/grapevine/agent.sock, else
	// http://127.0.0.1:8500. This is determined again for each attempt. A Source sends no token, so its user must be
	// allowed to open the agent's socket.
	Agent string
	// Store saves the received state as local values, so that it can be served after a restart, before the agent
	// is reached. It may also be the gateway's Keeper. If it is nil, nothing is saved.
	Store *kv.Store
	// Logger logs when the connection to the agent is lost and restored. If it is nil, nothing is logged.
	Logger *slog.Logger
}

// Source is a gateway.Source that provides the state of an agent.
type Source struct {
	agent  string
	store  *kv.Store
	logger *slog.Logger
	dial   reach.Dial
	mirror *kv.Mirror
	saved  kv.View // the state in the store; used only by saveChanges

	mu     sync.Mutex // guards status
	status Status
}

// Status describes the connection of a Source to its agent.
type Status struct {
	// Following means that the view is the agent's current state, apart from changes in transit.
	Following bool
	// Heard is when the agent last sent something while Following was true, or zero if that has not happened
	// since the start. If Following is false, the served state is from that time.
	Heard time.Time
	// Err is why Following is false. It is nil while it is true, and before the first attempt has failed.
	Err error
}

// New returns a Source. Until Run has reached the agent, it provides the state that an earlier run has saved in
// Store. Instances are orphaned until then. New returns an error if the agent's address is invalid or the saved
// state is unreadable.
func New(o Options) (*Source, error) {
	if _, err := reach.Locate("Agent", o.Agent); err != nil {
		return nil, err
	}
	s := &Source{agent: o.Agent, store: o.Store, logger: cmp.Or(o.Logger, slog.New(slog.DiscardHandler)), dial: reach.DialAddress, mirror: kv.NewMirror()}
	if err := s.load(); err != nil {
		return nil, fmt.Errorf("the saved state of the agent is unreadable: %w", err)
	}
	return s, nil
}

// View returns the last received state.
func (s *Source) View() kv.View { return s.mirror.View() }

// Changed returns a channel that is closed at the next change. Call it before View.
func (s *Source) Changed() <-chan struct{} { return s.mirror.Changed() }

// Status returns the current status.
//
//unused:keep it is the only way for an embedded gateway to see that its configuration is stale
func (s *Source) Status() Status {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.status
}

// Waiting returns why a gateway should not get traffic yet, or "" once the source has a state. Use it for
// gateway.Options.Waiting.
func (s *Source) Waiting() string {
	if s.View().Head() == (kv.Head{}) {
		return "no state received from the agent yet"
	}
	return ""
}

// Run follows the agent until ctx ends, and saves its state. It always returns nil: if the agent can't be
// reached or sends invalid data, Run tries again. Call it once.
func (s *Source) Run(ctx context.Context) error {
	var keeping sync.WaitGroup
	defer keeping.Wait()
	if s.store != nil {
		keeping.Go(func() { s.saveChanges(ctx) })
	}
	var pauses reach.Backoff
	var outage reach.Outage
	for ctx.Err() == nil {
		began := time.Now()
		err := s.follow(ctx, func(p reach.Address) { s.logFound(&outage, p) })
		if ctx.Err() != nil {
			break
		}
		s.lost(err)
		s.logLost(&outage, err)
		pauses.Held(time.Since(began))
		wait(ctx, pauses.Pause())
	}
	return nil
}

func (s *Source) recordActivity() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.status = Status{Following: true, Heard: time.Now()}
}

func (s *Source) lost(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.status.Following, s.status.Err = false, err
}

// follow applies one stream to the mirror until the stream ends, and returns the reason. It calls following when
// the complete state has been received.
func (s *Source) follow(ctx context.Context, following func(reach.Address)) error {
	p, err := reach.Locate("Agent", s.agent)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	quiet := time.AfterFunc(connectTimeout, func() { cancel(errNoAnswer) })
	defer quiet.Stop()
	body, err := s.open(ctx, p)
	if err != nil {
		return fmt.Errorf("agent at %s: %w", p, causeOf(ctx, err))
	}
	defer body.Close()
	quiet.Stop()
	watch := time.AfterFunc(idleTimeout, func() { cancel(errSilent) })
	defer watch.Stop()

	told := stream{mirror: s.mirror}
	for e, err := range sse.Events(body) {
		before := told.whole
		if err == nil {
			watch.Reset(idleTimeout)
			err = told.process(e)
		}
		if err != nil {
			return fmt.Errorf("agent at %s: %w", p, causeOf(ctx, err))
		}
		if told.whole {
			s.recordActivity()
		}
		if told.whole && !before {
			following(p)
		}
	}
	return fmt.Errorf("agent at %s: %w", p, causeOf(ctx, errClosed))
}

// open requests the stream. The caller must close its body.
func (s *Source) open(ctx context.Context, p reach.Address) (io.ReadCloser, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, p.Base+"/v1/watch?prefix=gateway&state=1", nil)
	if err != nil {
		return nil, err
	}
	request.Header.Set(followers.LevelHeader, strconv.Itoa(spec.FeatureLevel))
	client := &http.Client{ // connects only to the agent, and ignores proxies configured in the environment
		Transport: &http.Transport{
			DialContext:       func(ctx context.Context, _, _ string) (net.Conn, error) { return s.dial(ctx, p) },
			DisableKeepAlives: true,
		},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	response, err := client.Do(request)
	if err != nil {
		return nil, err
	}
	if response.StatusCode != http.StatusOK {
		defer response.Body.Close()
		return nil, refusal(response)
	}
	return response.Body, nil
}

func causeOf(ctx context.Context, err error) error {
	if cause := context.Cause(ctx); cause != nil {
		return cause
	}
	if errors.Is(err, io.EOF) {
		return errClosed
	}
	return err
}
