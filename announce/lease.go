package announce

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"time"

	"grapevine/internal/base/reach"
)

const (
	// attempt is the time limit for an announcement, from the dial until the agent's first event.
	attempt = 5 * time.Second
	// silence is how long the agent may send nothing before the connection is closed. It sends a line at least
	// every 10 s.
	silence = 30 * time.Second
)

var (
	errNoAnswer = fmt.Errorf("no answer within %v", attempt)
	errEnded    = errors.New("the agent ended the connection")
)

// access has what is needed to send requests to one agent.
type access struct {
	agent  reach.Address
	client *http.Client
	token  string // sent with each request, unless it is empty
}

// lease is the connection that keeps an instance announced.
type lease struct {
	access
	address string    // of the instance
	id      string    // the id that the agent assigned
	since   time.Time // when it was accepted

	ctx     context.Context // ends with the connection
	cancel  context.CancelCauseFunc
	watch   *time.Timer // closes the connection after silence
	silence time.Duration
	stream  io.Closer
	lines   *bufio.Scanner
}

// open sends the announcement, and returns the lease with the agent's first event. The end of ctx cancels only the attempt. The
// end of life also closes the lease.
func open(ctx, life context.Context, to access, body announcement) (*lease, event, error) {
	l := &lease{access: to, address: body.Address, silence: silence}
	if body.Tunnel {
		l.silence = tunnelSilence
	}
	l.ctx, l.cancel = context.WithCancelCause(life)
	l.watch = time.AfterFunc(attempt, func() { l.cancel(errNoAnswer) })
	unbind := context.AfterFunc(ctx, func() { l.cancel(context.Cause(ctx)) })
	defer unbind()
	first, err := l.announce(body)
	if err != nil {
		l.close()
		return nil, event{}, err
	}
	l.watch.Stop()
	l.watch = time.AfterFunc(l.silence, func() { l.cancel(fmt.Errorf("nothing was heard from the agent for %v", l.silence)) })
	l.id, l.since = first.Lease, time.Now()
	return l, first, nil
}

// announce sends the announcement, and reads the first event, which must say that it is accepted.
func (l *lease) announce(body any) (event, error) {
	response, err := l.send(l.ctx, http.MethodPost, "/v1/announce", body)
	if err != nil {
		return event{}, err
	}
	l.stream = response.Body
	l.lines = bufio.NewScanner(response.Body)
	l.lines.Buffer(nil, maxEvent)
	first, err := l.next()
	if err == nil && first.Event != "accepted" {
		err = fmt.Errorf("the agent's first event is %q instead of accepted", first.Event)
	}
	return first, err
}

// next returns the next event from the agent.
func (l *lease) next() (event, error) {
	if !l.lines.Scan() {
		return event{}, l.cause(l.lines.Err())
	}
	l.watch.Reset(l.silence)
	return decodeEvent(l.lines.Bytes())
}

// cause returns why the connection ended.
func (l *lease) cause(err error) error {
	if cause := context.Cause(l.ctx); cause != nil {
		return cause
	}
	if err == nil {
		return errEnded
	}
	return err
}

// close closes the connection, which withdraws the instance.
func (l *lease) close() {
	l.watch.Stop()
	l.cancel(errEnded)
	if l.stream != nil {
		l.stream.Close()
	}
}

// maxResponse limits the response to a call. The longest has the reports of all gateways about all instances of a service.
const maxResponse = 64 << 20

// call sends a request about the lease, and decodes the response into out unless out is nil. The request is
// canceled when the lease ends.
func (l *lease) call(ctx context.Context, method, path string, body, out any) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(l.ctx, func() { cancel(context.Cause(l.ctx)) })()
	response, err := l.send(ctx, method, "/v1/announce/"+url.PathEscape(l.id)+path, body)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	answer, err := io.ReadAll(io.LimitReader(response.Body, maxResponse))
	if err == nil && out != nil {
		err = json.Unmarshal(answer, out)
	}
	if err != nil {
		return fmt.Errorf("%s %s at %s: %w", method, path, l.agent, err)
	}
	return nil
}

func (l *lease) request(ctx context.Context, method, path string, body any) (*http.Request, error) {
	var data []byte
	if body != nil {
		var err error
		if data, err = json.Marshal(body); err != nil {
			return nil, err
		}
	}
	request, err := http.NewRequestWithContext(ctx, method, l.agent.Base+path, bytes.NewReader(data))
	if err != nil {
		return nil, err
	}
	request.Header.Set("Content-Type", "application/json")
	if l.token != "" {
		request.Header.Set("Authorization", "Bearer "+l.token)
	}
	return request, nil
}

// send returns the response, or an error if the agent refuses the request. The caller closes the body.
func (l *lease) send(ctx context.Context, method, path string, body any) (*http.Response, error) {
	request, err := l.request(ctx, method, path, body)
	if err != nil {
		return nil, err
	}
	response, err := l.client.Do(request)
	if err != nil {
		if cause := context.Cause(ctx); cause != nil {
			err = cause
		}
		return nil, fmt.Errorf("agent at %s: %w", l.agent, err)
	}
	if response.StatusCode != http.StatusOK {
		defer response.Body.Close()
		return nil, refusal(l.agent.String(), response)
	}
	return response, nil
}
