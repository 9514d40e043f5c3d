package consensus

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"sync/atomic"
	"time"

	"grapevine/internal/base/xslices"
	"grapevine/kv"
)

// Paths of calls between nodes. wire.go defines the bodies. The leader responds with status 200, even to refuse.
const (
	pathPropose = "/peer/v1/propose"
	pathDryRun  = "/peer/v1/trial"
	pathRead    = "/peer/v1/read"

	contentType = "application/octet-stream"
)

// Handler serves the calls of other nodes: POST /peer/v1/propose, /peer/v1/trial and /peer/v1/read. It does not
// authenticate callers: the connection must. codec encodes the errors of Check and Admit; nil sends only their
// text.
func (r *Raft) Handler(codec ErrorCodec) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("POST "+pathPropose, serve(true, codec, func(ctx context.Context, c call) ([]byte, error) {
		if c.term == 0 { // a caller without a term first gets the leader and its term, see Leader
			return nil, r.notLeader()
		}
		if err := r.o.Permit(ctx, c.txn); err != nil {
			return nil, err
		}
		result, err := r.proposeHere(ctx, c.term, c.txn)
		return encodeResult(result), err
	}))
	mux.HandleFunc("POST "+pathDryRun, serve(true, codec, func(ctx context.Context, c call) ([]byte, error) {
		if err := r.o.Permit(ctx, c.txn); err != nil {
			return nil, err
		}
		result, err := r.dryRunHere(ctx, c.term, c.txn)
		return encodeResult(result), err
	}))
	mux.HandleFunc("POST "+pathRead, serve(false, codec, func(ctx context.Context, c call) ([]byte, error) {
		rev, err := r.readHere(ctx, c.term)
		return encodeRev(rev), err
	}))
	return mux
}

func serve(withTxn bool, codec ErrorCodec, do func(context.Context, call) ([]byte, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxCallBytes))
		if err != nil {
			http.Error(w, err.Error(), http.StatusRequestEntityTooLarge)
			return
		}
		c, err := decodeCall(body, withTxn)
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		ctx, cancel := context.WithTimeout(r.Context(), callTimeout(c.timeout))
		defer cancel()
		answer, err := do(ctx, c)
		if err != nil {
			answer = encodeError(err, codec)
		}
		w.Header().Set("Content-Type", contentType)
		w.Write(answer) // an error means that the caller has disconnected
	}
}

// callTimeout returns the time limit of a call: the caller's, or maxCallTimeout if it set none.
func callTimeout(requested time.Duration) time.Duration {
	if requested <= 0 {
		return maxCallTimeout
	}
	return requested
}

// Client is a Remote over HTTP/1.1 without TLS: its connections must already be secure.
type Client struct {
	http   *http.Client
	errors ErrorCodec
}

// NewClient returns a Client that uses dial for its connections. codec decodes the errors that the Handler's
// codec has encoded; if it is nil, they are returned as *RefusedError.
func NewClient(dial Dial, codec ErrorCodec) *Client {
	return &Client{errors: codec, http: &http.Client{Transport: &http.Transport{
		DialContext: func(ctx context.Context, _, address string) (net.Conn, error) {
			return dial(ctx, address)
		},
		IdleConnTimeout:     90 * time.Second, // net/http's own default
		MaxIdleConnsPerHost: maxBatch,         // the number of calls in a batch
	}}}
}

// Close closes idle connections.
func (c *Client) Close() { c.http.CloseIdleConnections() }

func (c *Client) Propose(ctx context.Context, to Leader, t kv.Txn) (kv.Result, error) {
	a, err := c.call(ctx, to, pathPropose, call{txn: t}, true)
	return a.result, err
}

func (c *Client) DryRun(ctx context.Context, to Leader, t kv.Txn) (kv.Result, error) {
	a, err := c.call(ctx, to, pathDryRun, call{txn: t}, true)
	return a.result, err
}

func (c *Client) Read(ctx context.Context, to Leader) (kv.Rev, error) {
	a, err := c.call(ctx, to, pathRead, call{}, false)
	return a.rev, err
}

func (c *Client) call(ctx context.Context, to Leader, path string, ask call, withTxn bool) (answer, error) {
	ask.term = to.Term
	if deadline, ok := ctx.Deadline(); ok {
		ask.timeout = max(time.Until(deadline), time.Millisecond)
	}
	body, sent, err := c.post(ctx, "http://"+to.Address+path, ask.encode(withTxn))
	var refused *RefusedError
	switch {
	case errors.As(err, &refused):
		return answer{}, refused
	case err != nil && !sent:
		return answer{}, &UnreachableError{Address: to.Address, Err: err}
	}
	var a answer
	if err == nil {
		a, err = decodeAnswer(body, c.errors)
	}
	if err != nil {
		return answer{}, &UnknownError{ID: ask.txn.ID, Err: fmt.Errorf("leader %s: %w", to.Address, err)}
	}
	return a, a.err
}

// post sends a call and reads the response. sent reports whether the other node may have received the call.
func (c *Client) post(ctx context.Context, url string, body []byte) (got []byte, sent bool, err error) {
	var connected atomic.Bool // the trace may be called after Do has returned
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		GotConn: func(httptrace.GotConnInfo) { connected.Store(true) },
	})
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, url, bytes.NewReader(body))
	if err != nil {
		return nil, false, err
	}
	request.Header.Set("Content-Type", contentType)
	// An empty key lets net/http retry the request when an idle connection turns out to be closed. The header
	// itself is not sent. Retries are safe because each request has an id.
	request.Header["Idempotency-Key"] = nil
	response, err := c.http.Do(request)
	if err != nil {
		return nil, connected.Load(), err
	}
	defer response.Body.Close()
	got, err = io.ReadAll(io.LimitReader(response.Body, maxAnswerBytes+1))
	if err == nil && len(got) > maxAnswerBytes {
		err = fmt.Errorf("the answer has more than %d bytes", maxAnswerBytes)
	}
	if err == nil {
		err = statusError(response, got)
	}
	return got, true, err
}

// statusError returns a *RefusedError if the other node rejected the call as malformed and did nothing. Other
// statuses mean that there was no proper response.
func statusError(response *http.Response, body []byte) error {
	text := fmt.Sprintf("%s: %s", response.Status, bytes.TrimSpace(xslices.First(body, 200)))
	switch response.StatusCode {
	case http.StatusOK:
		return nil
	case http.StatusBadRequest, http.StatusRequestEntityTooLarge:
		return &RefusedError{Message: text}
	}
	return errors.New(text)
}
