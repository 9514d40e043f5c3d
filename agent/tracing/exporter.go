package tracing

import (
	"context"
	"log/slog"
	"reflect"
	"sync"
	"sync/atomic"
	"time"

	"grapevine/gateway/trace"
	"grapevine/internal/base/notify"
)

const (
	// maxPending is the maximum number of spans in the queue. A full queue needs about 10 MB if the spans have the
	// usual length.
	maxPending = 8192
	// batchSize is the maximum number of spans in one request to the collector.
	batchSize = 512
	// batchDelay is the longest time that a span waits for its batch to fill up.
	batchDelay = time.Second
)

// Config describes the collector, and how spans are sent to it.
type Config struct {
	// URL is the complete URL to which spans are sent, including the path.
	URL     string
	Headers map[string]string
	// Roots contains the trusted certificate authorities in PEM format. If it is nil, the system's authorities are
	// trusted.
	Roots []byte
	// Service is the name of the gateway in traces.
	Service string
}

// Options describe the node that sends the spans.
type Options struct {
	ID, Name, Version string
	Logger            *slog.Logger
}

// Exporter sends spans. It is safe for concurrent use. Call Run once, in its own goroutine. To end it, call Close once.
type Exporter struct {
	options       Options
	sent, dropped atomic.Uint64
	wake          chan struct{} // receives a value when there are new spans or a new config
	full          chan struct{} // receives a value when there are enough spans for a batch
	closing       chan struct{}
	done          chan struct{}
	// sending is canceled when the remaining spans must be dropped.
	sending context.Context
	abort   context.CancelFunc

	// mu guards the fields below.
	mu       sync.Mutex
	config   *Config       // nil: tracing is off
	replaced chan struct{} // is closed when config is replaced
	pending  []trace.Span
}

// New returns an Exporter. It sends nothing until Use is called.
func New(o Options) *Exporter {
	e := &Exporter{options: o, wake: make(chan struct{}, 1), full: make(chan struct{}, 1), closing: make(chan struct{}), done: make(chan struct{})}
	e.replaced = make(chan struct{})
	e.sending, e.abort = context.WithCancel(context.Background())
	return e
}

// Use replaces the configuration. If c is nil, no spans are sent. The caller must not change c afterwards.
func (e *Exporter) Use(c *Config) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if !reflect.DeepEqual(e.config, c) {
		close(e.replaced)
		e.config, e.replaced = c, make(chan struct{})
		notify.Wake(e.wake)
	}
}

// Add adds the spans of a request to the queue. If the queue has no room for all of them, Add drops them all. It never
// blocks.
func (e *Exporter) Add(spans []trace.Span) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.config == nil || len(e.pending)+len(spans) > maxPending {
		e.dropped.Add(uint64(len(spans)))
		return
	}
	e.pending = append(e.pending, spans...)
	notify.Wake(e.wake)
	if len(e.pending) >= batchSize {
		notify.Wake(e.full)
	}
}

// Run sends spans until Close is called.
func (e *Exporter) Run() {
	defer close(e.done)
	s := sender{options: e.options, dropped: &e.dropped}
	defer s.close()
	for closed := false; !closed; {
		select {
		case <-e.wake:
			closed = e.gather()
		case <-e.closing:
			closed = true
		}
		for {
			config, replaced, batch := e.take()
			s.use(config)
			if len(batch) == 0 {
				break
			}
			e.sent.Add(s.send(e.sending, batch, replaced))
		}
	}
}

// gather waits until the queue contains a full batch, or batchDelay has passed. It returns true at once if the exporter
// is closing.
func (e *Exporter) gather() (closing bool) {
	delay := time.After(batchDelay)
	select {
	case <-e.full:
	case <-delay:
	case <-e.closing:
		return true
	}
	return false
}

// take removes the next batch from the queue.
func (e *Exporter) take() (config *Config, replaced <-chan struct{}, batch []trace.Span) {
	e.mu.Lock()
	defer e.mu.Unlock()
	n := min(len(e.pending), batchSize)
	batch = e.pending[:n:n]
	if e.pending = e.pending[n:]; len(e.pending) == 0 {
		e.pending = nil // otherwise, pending would keep the memory of the batch
	}
	return e.config, e.replaced, batch
}

// Close sends the remaining spans. When ctx ends, it drops the spans that the collector has not accepted yet. Add must
// not be called after Close.
func (e *Exporter) Close(ctx context.Context) {
	defer context.AfterFunc(ctx, e.abort)()
	close(e.closing)
	<-e.done
	e.abort()
}

// Sent returns the number of spans that the collector has accepted.
func (e *Exporter) Sent() uint64 { return e.sent.Load() }

// Dropped returns the number of spans that were dropped, because the collector did not accept them or the queue was
// full.
func (e *Exporter) Dropped() uint64 { return e.dropped.Load() }
