package peer

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"sync"
	"time"
)

// ErrStarting is the response to a call that has no handler yet.
var ErrStarting = errors.New("the node is starting, or does not run this service")

// Router serves the calls of other nodes. Handlers may be registered while it serves. An unknown path gets 404, by which
// callers recognize an older version.
type Router struct {
	http.ServeMux
	// WriteError sends the error of a handler.
	WriteError func(http.ResponseWriter, error)
	// MaxTimeout limits how long a handler's context lasts, whatever the caller asks for.
	MaxTimeout time.Duration

	handlers sync.Map // path -> func(context.Context, In) (Out, error)
	patterns sync.Map // of the ServeMux, as a set
}

// Handle is like that of http.ServeMux, and records the pattern.
func (r *Router) Handle(pattern string, handler http.Handler) {
	r.patterns.Store(pattern, true)
	r.ServeMux.Handle(pattern, handler)
}

// HandleFunc is like Handle.
func (r *Router) HandleFunc(pattern string, handler http.HandlerFunc) { r.Handle(pattern, handler) }

// Patterns returns all patterns, so that a test can make every call.
func (r *Router) Patterns() (patterns []string) {
	for pattern := range r.patterns.Range {
		patterns = append(patterns, pattern.(string))
	}
	return patterns
}

// Register sets the handler that Local calls, unless there is one already. A nil handler is ignored.
func (c Call[In, Out]) Register(r *Router, handler func(context.Context, In) (Out, error)) {
	if handler != nil {
		r.handlers.LoadOrStore(c.path, handler)
	}
}

// Local returns a handler for Serve that calls the registered one. Until there is one, it returns ErrStarting.
func (c Call[In, Out]) Local(r *Router) func(context.Context, In) (Out, error) {
	return func(ctx context.Context, in In) (out Out, err error) {
		if handler, there := r.handlers.Load(c.path); there {
			return handler.(func(context.Context, In) (Out, error))(ctx, in)
		}
		return out, ErrStarting
	}
}

// Serve adds the call to a router. Call it once for each router.
func (c Call[In, Out]) Serve(router *Router, handler func(context.Context, In) (Out, error)) {
	router.HandleFunc(c.method+" "+c.path, func(w http.ResponseWriter, r *http.Request) {
		var in In
		if c.method == http.MethodPost {
			if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, MaxBytes)).Decode(&in); err != nil {
				http.Error(w, err.Error(), http.StatusBadRequest)
				return
			}
		}
		timeout, err := time.ParseDuration(r.Header.Get(timeoutHeader))
		if err != nil {
			timeout = DefaultTimeout
		}
		ctx, cancel := context.WithTimeout(r.Context(), min(timeout, router.MaxTimeout))
		defer cancel()
		out, err := handler(ctx, in)
		if err != nil {
			router.WriteError(w, err)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(out) // an error means that the caller is gone
	})
}
