package openapi

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"grapevine/gateway/exchange"
	"grapevine/internal/base/xslices"
)

const (
	maxDocument = 8 << 20 // bytes
	// fetchTimeout limits the request to one instance, and maxAttempts the number of instances that are asked.
	fetchTimeout = 10 * time.Second
	maxAttempts  = 3
)

// Instance is an instance that serves a document.
type Instance struct {
	ID, Path string
	// Send sends a request to the instance, and waits for the head of the response.
	Send func(*exchange.Exchange, exchange.Bounds) error
}

// fetch passes the documents of the instances to accept, until that returns nil.
func (s *Service) fetch(ctx context.Context, accept func([]byte) error) error {
	var problems []error
	for _, i := range xslices.First(s.Instances, maxAttempts) {
		data, err := i.fetch(ctx)
		if err == nil {
			err = accept(data)
		}
		if err == nil {
			return nil
		}
		problems = append(problems, fmt.Errorf("GET %s of instance %s: %w", i.Path, i.ID, err))
	}
	return errors.Join(problems...)
}

func (i Instance) fetch(ctx context.Context) (_ []byte, err error) {
	ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()
	x := new(exchange.Exchange)
	x.Reset(ctx)
	defer func() { x.Finish(err) }()
	x.Started = time.Now()
	x.Request = exchange.Request{Method: "GET", Target: []byte(i.Path), Protocol: "1.1", Scheme: "http"}
	x.Request.Fields.Add("Accept", []byte("application/json, */*;q=0.5"))
	if err := i.Send(x, exchange.Bounds{Timeout: fetchTimeout, Idle: fetchTimeout, Connect: fetchTimeout}); err != nil {
		return nil, err
	}
	if x.Response.Status != 200 || x.Response.Body == nil {
		return nil, fmt.Errorf("the response has status %d and no document", x.Response.Status)
	}
	data, err := io.ReadAll(io.LimitReader(x.Response.Body, maxDocument+1))
	switch {
	case err != nil:
		return nil, err
	case len(data) > maxDocument:
		return nil, fmt.Errorf("the document is larger than %d bytes", maxDocument)
	}
	return data, nil
}
