package peer

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"sync"
	"sync/atomic"
	"time"
)

// ErrStarting is the response to a call that has no handler yet.
var ErrStarting = errors.New("the node is starting, or does not run this service")

// Router serves the calls of other nodes. Handlers may be added while it serves.
type Router struct {
	http.ServeMux
	// WriteError sends the error of a handler.
	WriteError func(http.ResponseWriter, error)
	// MaxTimeout limits how long a handler's context lasts, whatever the caller asks for.
	MaxTimeout time.Duration
	// CheckLeader returns an error unless this node leads.
	CheckLeader func() error
	// Complete is set when all calls have their handlers. Only then may an unknown one get ErrUnknownCall.
	Complete atomic.Bool

	handlers    sync.Map // path -> func(context.Context, In) (Out, error)
	patterns    sync.Map // of the ServeMux, as a set
	forReadOnly sync.Map // paths, as a set
}

// Handle works like http.ServeMux.Handle, and also records the pattern.
func (r *Router) Handle(pattern string, handler http.Handler) {
	r.patterns.Store(pattern, true)
	r.ServeMux.Handle(pattern, handler)
}

// HandleFunc is like Handle.
func (r *Router) HandleFunc(pattern string, handler http.HandlerFunc) { r.Handle(pattern, handler) }

// Patterns returns all patterns, so that a test can make every call.
//
//unused:keep the test of read-only edges is in another package
func (r *Router) Patterns() (patterns []string) {
	for pattern := range r.patterns.Range {
		patterns = append(patterns, pattern.(string))
	}
	return patterns
}

// ServesReadOnly reports whether read-only edges may make the call with a path.
func (r *Router) ServesReadOnly(path string) bool {
	_, allowed := r.forReadOnly.Load(path)
	return allowed
}

type readOnlyKey struct{}

// WithReadOnlyCaller marks the context of a call from a read-only edge.
func WithReadOnlyCaller(ctx context.Context) context.Context {
	return context.WithValue(ctx, readOnlyKey{}, true)
}

// CallerIsReadOnly reports whether the call that a handler serves is from a read-only edge.
func CallerIsReadOnly(ctx context.Context) bool { return ctx.Value(readOnlyKey{}) != nil }

// Local returns a function that calls the handler of this node. Until there is one, it returns ErrStarting.
func (c Call[In, Out]) Local(r *Router) func(context.Context, In) (Out, error) {
	return func(ctx context.Context, in In) (out Out, err error) {
		if handler, there := r.handlers.Load(c.path); there {
			return handler.(func(context.Context, In) (Out, error))(ctx, in)
		}
		return out, ErrStarting
	}
}

// Serve adds the call to a router, unless it has a handler for it already. A nil handler is ignored.
func (c Call[In, Out]) Serve(router *Router, handler func(context.Context, In) (Out, error)) {
	if handler == nil {
		return
	}
	if _, served := router.handlers.LoadOrStore(c.path, handler); served {
		return
	}
	if c.fromReadOnly {
		router.forReadOnly.Store(c.path, true)
	}
	router.HandleFunc(c.method+" "+c.path, func(w http.ResponseWriter, r *http.Request) {
		if c.ofLeader {
			if err := router.CheckLeader(); err != nil {
				router.WriteError(w, err)
				return
			}
		}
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
