// Package peer makes and serves calls between nodes, and runs work on the leader.
//
// A call is HTTP/1.1 with JSON bodies. docs/design/cluster.md#calls-between-nodes has the reasons.
package peer

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"time"

	"grapevine/internal/base/progress"
)

const (
	// MaxBytes is the maximum size of a request or response.
	MaxBytes = 4 << 20
	// DefaultTimeout is the time limit of a call without a deadline.
	DefaultTimeout = 30 * time.Second
	// timeoutHeader contains how long the caller waits, as a duration.
	timeoutHeader = "Grapevine-Patience"
)

// None is the request of a call without a body.
type None struct{}

// Call is one kind of call. Both ends use the same value, so they agree on its path and its types.
type Call[In, Out any] struct {
	method, path string
	timeout      time.Duration

	toReadOnly, fromReadOnly, ofLeader bool
}

// Get returns a call without a request body.
func Get[Out any](path string) Call[None, Out] {
	return Call[None, Out]{method: http.MethodGet, path: path}
}

// Post returns a call with a request body.
func Post[In, Out any](path string) Call[In, Out] {
	return Call[In, Out]{method: http.MethodPost, path: path}
}

// Path returns the call's path.
func (c Call[In, Out]) Path() string { return c.path }

// Within returns the same call with a time limit for Do. The progress of a large request or response postpones it.
func (c Call[In, Out]) Within(timeout time.Duration) Call[In, Out] {
	c.timeout = timeout
	return c
}

// ToReadOnly returns the same call, which Ask also sends to read-only edges. Its request must contain nothing that they must not
// know, and the caller must believe the response only as far as it is about the edge itself.
func (c Call[In, Out]) ToReadOnly() Call[In, Out] {
	c.toReadOnly = true
	return c
}

// FromReadOnly returns the same call, which Serve also accepts from read-only edges. See CallerIsReadOnly.
func (c Call[In, Out]) FromReadOnly() Call[In, Out] {
	c.fromReadOnly = true
	return c
}

// OfLeader returns the same call, to which only the leader responds. See AskLeader.
func (c Call[In, Out]) OfLeader() Call[In, Out] {
	c.ofLeader = true
	return c
}

// StatusError is an unexpected HTTP status.
type StatusError int

func (e StatusError) Error() string { return fmt.Sprintf("status %d", int(e)) }

// ErrUnknownCall is the response of a node whose version lacks a call.
//
//unused:keep each new call needs it for the previous release, and the test of read-only edges is in another package
const ErrUnknownCall StatusError = http.StatusNotFound

// Client sends calls.
type Client struct {
	HTTP *http.Client
	// ReadError returns the error in a response whose status is not 200.
	ReadError func(status int, body []byte) error
	// Pacer may be nil. Otherwise, HTTP must dial through it.
	Pacer *Pacer
}

// Do calls the node at an address.
func (c Call[In, Out]) Do(ctx context.Context, client *Client, address string, in In) (out Out, err error) {
	var body []byte
	if c.method == http.MethodPost {
		if body, err = json.Marshal(in); err != nil {
			return out, err
		}
	}
	err = client.do(ctx, c.method, address, c.path, c.timeout, body, &out)
	return out, err
}

func (c *Client) do(ctx context.Context, method, address, path string, timeout time.Duration, body []byte, out any) error {
	onStep := func() {}
	if timeout > 0 {
		var cancel context.CancelFunc
		ctx, onStep, cancel = progress.WithTimeout(ctx, timeout)
		defer cancel()
	}
	request, err := http.NewRequestWithContext(ctx, method, "http://"+address+path, bytes.NewReader(body))
	if err != nil {
		return err
	}
	if len(body) >= progress.Step {
		request.Body = io.NopCloser(progress.Reader(request.Body, onStep))
	}
	if deadline, ok := ctx.Deadline(); ok && (timeout <= 0 || time.Until(deadline) < timeout) {
		request.Header.Set(timeoutHeader, time.Until(deadline).String())
	} else if timeout > 0 {
		request.Header.Set(timeoutHeader, timeout.String())
	}
	a := c.Pacer.run(ctx, address, func(ctx context.Context) answer { return c.exchange(request.WithContext(ctx), onStep) })
	switch {
	case a.err != nil:
		return a.err
	case len(a.body) > MaxBytes:
		return fmt.Errorf("node at %s: %s: the answer has more than %d bytes", address, path, MaxBytes)
	case a.status != http.StatusOK:
		return c.ReadError(a.status, a.body)
	}
	if err := json.Unmarshal(a.body, out); err != nil {
		return fmt.Errorf("node at %s: %s: %w", address, path, err)
	}
	return nil
}

// answer is a response, or the reason why there is none.
type answer struct {
	status int
	body   []byte
	err    error
}

func (c *Client) exchange(request *http.Request, onStep func()) answer {
	response, err := c.HTTP.Do(request)
	if wrapped, is := errors.AsType[*url.Error](err); is {
		err = wrapped.Err // it names the address itself
	}
	if err != nil {
		return answer{err: err}
	}
	defer response.Body.Close()
	body, err := io.ReadAll(io.LimitReader(progress.Reader(response.Body, onStep), MaxBytes+1))
	return answer{response.StatusCode, body, err}
}
