package api

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"sync"
	"time"

	"grapevine/agent/operation"
	"grapevine/kv"
)

// copyTimeout limits the wait for a node with a hidden copy. A drain continues after it.
const copyTimeout = 5 * time.Second

// atAllCopies executes a request on each node that announces the instance. The client receives the response of shown, whose
// copy gateways use. Other failures are only logged, because the second announcer is there for when a node is down.
func (a *API) atAllCopies(c *operation.Call, key kv.Key, shown kv.OwnerID, execute func(*operation.Call, kv.OwnerID) error) error {
	all := a.Store.Copies(key)
	if len(all) == 0 {
		return execute(c, shown)
	}
	body, err := c.Read(operation.MaxSmallBody)
	if err != nil {
		return err
	}
	// With a server in its context, a ReverseProxy panics if a response breaks off.
	ctx, cancel := context.WithTimeout(context.WithValue(c.R.Context(), http.ServerContextKey, nil), copyTimeout)
	defer cancel()
	var calls sync.WaitGroup
	defer calls.Wait()
	for _, entry := range all {
		if entry.Owner == shown {
			continue
		}
		call := *c
		call.W = &operation.Recorder{ResponseWriter: discardedResponse{}}
		call.R = c.R.Clone(ctx)
		call.R.Body = io.NopCloser(bytes.NewReader(body))
		calls.Go(func() {
			if err := execute(&call, entry.Owner); err != nil || call.W.Status >= http.StatusBadRequest {
				a.Logger.Warn("a node has not confirmed the change of its copy of an instance",
					"key", string(key), "owner", string(entry.Owner), "status", call.W.Status, "err", err)
			}
		})
	}
	c.R.Body = io.NopCloser(bytes.NewReader(body))
	return execute(c, shown)
}

type discardedResponse http.Header

func (d discardedResponse) Header() http.Header       { return http.Header(d) }
func (discardedResponse) Write(p []byte) (int, error) { return len(p), nil }
func (discardedResponse) WriteHeader(int)             {}
