package kube

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"path"
	"time"

	"grapevine/internal/base/reach"
	"grapevine/internal/base/sleep"
	"grapevine/internal/base/userinput"
)

const (
	pageSize = 500
	maxPages = 2000
	maxList  = 1 << 30
	// The server is asked to end each watch after watchTime. If it hasn't after watchTimeout, the connection is dead.
	watchTime    = time.Minute
	watchTimeout = watchTime + 30*time.Second
	// A watch that ends sooner, and without an event, has failed.
	shortestWatch = time.Second
)

// Collection selects objects of one kind.
type Collection struct {
	APIVersion    string // such as v1 or discovery.k8s.io/v1
	Resource      string // such as endpointslices
	Namespace     string // "": all
	LabelSelector string
	FieldSelector string
}

func (c Collection) path(query url.Values) string {
	prefix := "/apis/" + c.APIVersion
	if path.Dir(c.APIVersion) == "." {
		prefix = "/api/" + c.APIVersion
	}
	if c.Namespace != "" {
		prefix += "/namespaces/" + url.PathEscape(c.Namespace)
	}
	if c.LabelSelector != "" {
		query.Set("labelSelector", c.LabelSelector)
	}
	if c.FieldSelector != "" {
		query.Set("fieldSelector", c.FieldSelector)
	}
	return prefix + "/" + c.Resource + "?" + query.Encode()
}

// Store is a copy of a collection. T is the type that objects are decoded into.
type Store[T any] interface {
	// Put adds or replaces an object. It limits the size of the store by returning an error, which ends Follow.
	Put(*T) error
	Delete(*T)
	// Publish is called once, when the store is complete. It then replaces the previous store, and receives changes.
	Publish()
}

// Follow lists a collection into a new store, publishes it, and applies changes to it. It resumes watches that end. If the
// API server no longer has the missed changes, Follow begins again with a new store. It returns the first other failure;
// the published store is then out of date. All calls of stores come from the caller's goroutine.
func Follow[T any](ctx context.Context, c *Client, what Collection, newStore func() Store[T]) error {
	f := follower[T]{client: c, what: what}
	var backoff reach.Backoff
	for {
		listed := f.version == ""
		if listed {
			f.store = newStore()
			if err := f.list(ctx); err != nil {
				return fmt.Errorf("listing %s at %s: %w", what.Resource, c.cluster.Server, err)
			}
		}
		began := time.Now()
		if err := f.watch(ctx, listed); err != nil {
			return fmt.Errorf("watching %s at %s: %w", what.Resource, c.cluster.Server, err)
		}
		backoff.Held(time.Since(began))
		if time.Since(began) < watchTime/2 && !sleep.For(ctx, backoff.Pause()) {
			return context.Cause(ctx)
		}
	}
}

type follower[T any] struct {
	client  *Client
	what    Collection
	store   Store[T]
	version string // the resourceVersion of store; "": a list is needed
}

// list sends no resourceVersion. With one, a server that lags could return an older state than the published one.
func (f *follower[T]) list(ctx context.Context) error {
	query := url.Values{"limit": {fmt.Sprint(pageSize)}}
	var size int64
	for range maxPages {
		response, err := f.client.send(ctx, "GET", f.what.path(query), nil, requestTimeout)
		if err != nil {
			return err
		}
		d := newDecoder(response)
		meta, err := decodePage(d, func(object *T) error {
			if size+d.InputOffset() > maxList {
				return fmt.Errorf("the list is %w", &userinput.TooLargeError{Limit: maxList})
			}
			return f.store.Put(object)
		})
		response.Close()
		if err != nil {
			return err
		}
		if meta.Continue == "" {
			f.version = meta.ResourceVersion
			return nil
		}
		size += d.InputOffset()
		query.Set("continue", meta.Continue)
	}
	return fmt.Errorf("the list has more than %d pages", maxPages)
}

// watch applies the events of one request. It returns nil if Follow can continue.
func (f *follower[T]) watch(ctx context.Context, listed bool) error {
	query := url.Values{
		"watch": {"true"}, "allowWatchBookmarks": {"true"},
		"resourceVersion": {f.version}, "timeoutSeconds": {fmt.Sprint(watchTime.Seconds())},
	}
	response, err := f.client.send(ctx, "GET", f.what.path(query), nil, watchTimeout)
	if StatusCode(err) == http.StatusGone && !listed {
		f.version = ""
		return nil
	}
	if err != nil {
		return err
	}
	defer response.Close()
	// Publishing only now keeps a user who may list but not watch from alternating between success and failure.
	if listed {
		f.store.Publish()
	}
	began, first, d := time.Now(), f.version, newDecoder(response)
	for {
		var e event
		if err := d.Decode(&e); err != nil {
			rest, _ := io.ReadAll(d.Buffered())
			switch {
			case response.ctx.Err() != nil:
				return context.Cause(response.ctx)
			case !response.ended || isMalformed(err):
				return fmt.Errorf("event: %w", err)
			case f.version == first && len(bytes.TrimSpace(rest)) > 0: // resuming might never get further
				return fmt.Errorf("the first event is incomplete: %w", err)
			case f.version == first && time.Since(began) < shortestWatch:
				return fmt.Errorf("the watch has ended at once: %w", err)
			}
			return nil // if the server is gone, the next request fails
		}
		if err := f.apply(e, response.token); StatusCode(err) == http.StatusGone {
			f.version = ""
			return nil
		} else if err != nil {
			return err
		}
	}
}

func isMalformed(err error) bool {
	return errors.As(err, new(*json.SyntaxError)) || errors.As(err, new(*json.UnmarshalTypeError))
}

type event struct {
	Type   string
	Object json.RawMessage
}

func (f *follower[T]) apply(e event, token string) error {
	if e.Type == "ERROR" {
		return statusError(0, e.Object, token)
	}
	var head struct{ Metadata metadata }
	if json.Unmarshal(e.Object, &head) != nil || head.Metadata.ResourceVersion == "" {
		return errors.New("an event has no object with a resourceVersion")
	}
	f.version = head.Metadata.ResourceVersion
	if e.Type == "BOOKMARK" {
		return nil
	}
	object := new(T)
	if err := json.Unmarshal(e.Object, object); err != nil {
		return fmt.Errorf("event: %s", clean(err.Error()))
	}
	switch e.Type {
	case "ADDED", "MODIFIED":
		return f.store.Put(object)
	case "DELETED":
		f.store.Delete(object)
		return nil
	}
	return fmt.Errorf("an event has the unknown type %.40q", e.Type)
}
