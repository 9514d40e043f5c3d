package openapi

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"grapevine/gateway/exchange"
	"grapevine/gateway/spec"
	"grapevine/gateway/steps/action"
	"grapevine/internal/base/userinput"
)

const (
	// retryAfter is the pause before a document is fetched again after a failure.
	retryAfter = 10 * time.Second
	// slowRetryFactor extends that pause to a multiple of the failed attempt's duration. All clients wait for an attempt,
	// so one service that never responds would otherwise block them most of the time.
	slowRetryFactor = 10
	// maxFetching is the number of documents that are fetched at the same time.
	maxFetching = 32
	// maxResponses limits the number of cached responses, because a table may have many hosts.
	maxResponses = 16
	// maxKept limits the size of all documents together, in bytes, and maxKeptValues their values.
	maxKept       = 64 << 20
	maxKeptValues = 8 * maxValues
)

// Request identifies a merged document.
type Request struct {
	Table string // hash of the routing table
	Host  string // equal for hosts with the same routes, so that made-up hosts cause no work
	YAML  bool
}

// Cache keeps the documents of services, and the responses that were merged from them. It fetches documents only
// when a client asks.
type Cache struct {
	logger *slog.Logger

	// lock guards the fields below. It is a channel, so that a request can stop waiting when its client leaves.
	lock      chan struct{}
	documents map[string]*cached // by service
	responses map[Request]exchange.Handler
	table     string    // that the responses belong to
	expires   time.Time // when the first document must be fetched again
	size      int       // of the responses, in bytes

	// parsing guards the field document of all documents during a refresh. Only one is parsed at a time, because that
	// takes much memory.
	parsing sync.Mutex
}

type cached struct {
	document *source // the last good one, or nil
	revision string
	fetched  time.Time
	took     time.Duration // of the last attempt
	problem  string        // of the last attempt, or ""
	omitted  bool          // it exceeded a limit when it was last merged
}

func (d *cached) expires(ttl time.Duration) time.Time {
	if d.problem != "" {
		ttl = min(ttl, max(retryAfter, slowRetryFactor*d.took))
	}
	return d.fetched.Add(ttl)
}

// NewCache returns an empty cache.
func NewCache(logger *slog.Logger) *Cache {
	return &Cache{logger: logger, lock: make(chan struct{}, 1), responses: map[Request]exchange.Handler{}}
}

// Response returns the handler that responds with the merged document. It calls services unless the response is
// cached. The only error comes from ctx.
func (c *Cache) Response(ctx context.Context, r Request, settings *spec.OpenAPI, services func() []Service) (exchange.Handler, error) {
	select {
	case c.lock <- struct{}{}:
		defer func() { <-c.lock }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if r.Table != c.table || !time.Now().Before(c.expires) || len(c.responses) > maxResponses {
		clear(c.responses)
		c.size = 0
	}
	if response := c.responses[r]; response != nil {
		return response, nil
	}
	all := services()
	c.refresh(all, cmp.Or(time.Duration(settings.CacheTTL), spec.DefaultOpenAPICacheTTL))
	var body []byte
	kind := spec.MediaType("application/json")
	if merged := c.merge(all, settings); r.YAML {
		body, kind = yamlStyle.Append(nil, merged), "application/yaml"
	} else {
		body = encode(merged)
	}
	if c.size += len(body); c.size > 2*maxMerged { // there is room for both formats
		clear(c.responses)
		c.size = len(body)
	}
	c.table, c.responses[r] = r.Table, action.NewRespond(&spec.Respond{Body: string(body), ContentType: kind})
	return c.responses[r], nil
}

func (c *Cache) merge(services []Service, settings *spec.OpenAPI) object {
	m := newMerger(settings)
	for _, s := range services {
		d := c.documents[s.ID]
		err := m.add(&s, d.document)
		if err != nil && !d.omitted {
			c.logger.Warn("an OpenAPI document is too large to be merged", "cluster", s.ID, "err", err)
		}
		d.omitted = err != nil
	}
	return m.merged
}

// refresh fetches the outdated documents of the services, and forgets the documents of other services.
func (c *Cache) refresh(services []Service, ttl time.Duration) {
	var fetching sync.WaitGroup
	slots, documents := make(chan struct{}, maxFetching), map[string]*cached{}
	for _, s := range services {
		documents[s.ID] = cmp.Or(c.documents[s.ID], new(cached))
	}
	c.documents = documents
	for _, s := range services {
		if d := documents[s.ID]; d.revision != s.Revision || !time.Now().Before(d.expires(ttl)) {
			slots <- struct{}{}
			fetching.Go(func() {
				c.update(d, &s)
				<-slots
			})
		}
	}
	fetching.Wait()
	c.expires = time.Now().Add(ttl)
	for _, d := range documents {
		if at := d.expires(ttl); at.Before(c.expires) {
			c.expires = at
		}
	}
}

func (c *Cache) update(d *cached, s *Service) {
	start := time.Now()
	// This is not the client's context, because other clients need the result too.
	err := s.fetch(context.Background(), func(data []byte) error { return c.keep(d, data) })
	d.revision, d.fetched, d.took = s.Revision, time.Now(), time.Since(start)
	switch {
	case err == nil:
		d.problem = ""
	case err.Error() != d.problem:
		d.problem = err.Error()
		c.logger.Warn("an OpenAPI document could not be read", "cluster", s.ID, "err", err, "keepsPrevious", d.document != nil)
	}
}

// keep replaces the document of d, if the new one is valid and fits beside the others.
func (c *Cache) keep(d *cached, data []byte) error {
	c.parsing.Lock()
	defer c.parsing.Unlock()
	bytes, values := len(data), 0
	for _, other := range c.documents {
		if other != d && other.document != nil {
			bytes, values = bytes+other.document.bytes, values+other.document.values
		}
	}
	errFull := fmt.Errorf("the documents of all services would exceed the limit of %d MiB or %d values", maxKept>>20, maxKeptValues)
	written, _ := userinput.CountValues(data)
	if bytes > maxKept || values+min(maxValues, written) > maxKeptValues {
		return errFull
	}
	parsed, err := newSource(data)
	if err != nil {
		return err
	}
	if values+parsed.values > maxKeptValues { // with its aliases
		return errFull
	}
	d.document = parsed
	return nil
}
