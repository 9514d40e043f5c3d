package gateway_test

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/gateway"
	"grapevine/gateway/exchange"
	"grapevine/gateway/spec"
	"grapevine/kv"
)

// heldExchanges is a front that has only the owners of its exchanges.
type heldExchanges struct{ owners []any }

func (h *heldExchanges) Recall(match func(by any, client netip.Addr) bool) int {
	before := len(h.owners)
	h.owners = slices.DeleteFunc(h.owners, func(by any) bool { return match(by, netip.Addr{}) })
	return before - len(h.owners)
}

func TestEndsOfSubscriptionsAreSpread(t *testing.T) {
	const each = 2000 // subscriptions for each second; chance changes that by about 40
	for seconds := 1; seconds <= 5; seconds++ {
		synctest.Test(t, func(t *testing.T) {
			front := &heldExchanges{owners: []any{"a request"}}
			for range 5 * each {
				front.owners = append(front.owners, new(exchange.Subscription))
			}
			ctx, cancel := context.WithTimeout(t.Context(), time.Duration(seconds)*time.Second-time.Millisecond)
			defer cancel()
			gateway.EndSubscriptions(ctx, front, 5*time.Second)
			got, want := len(front.owners)-1, (5-seconds)*each
			if got < want*4/5 || got > want*6/5 {
				t.Errorf("after %d s, %d subscriptions are left, want %d", seconds, got, want)
			}
		})
	}
}

func TestEndStreamsEndsTheAnswerToAPost(t *testing.T) {
	backend := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "text/event-stream")
		w.(http.Flusher).Flush()
		<-r.Context().Done()
	}))
	defer backend.Close()
	file, err := spec.ParseFiles(spec.Input{Name: "a.yaml", Data: []byte(`routes: {a: {path: /, idleTimeout: 1h, backends: ["` + backend.URL + `"]}}`)})
	if err != nil {
		t.Fatal(err)
	}
	store, err := kv.Open(kv.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	g := gateway.New(gateway.Options{Source: store, Keeper: store, Static: file})
	defer g.Close()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err := errors.Join(err, g.Load()); err != nil {
		t.Fatal(err)
	}
	front := g.Server()
	go front.Serve(listener)
	defer front.Close()
	response, err := http.Post("http://"+listener.Addr().String(), "", nil)
	if err != nil || response.StatusCode != http.StatusOK {
		t.Fatalf("got %v, %v", response, err)
	}
	defer response.Body.Close()
	go gateway.EndStreams(t.Context(), front)
	if _, err := io.ReadAll(response.Body); err == nil {
		t.Error("the answer looks complete")
	}
}
