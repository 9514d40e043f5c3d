package peer

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

var double = Post[int, int]("/double")

func serve(t *testing.T) (*Router, *Client, string) {
	r := &Router{MaxTimeout: time.Hour, WriteError: func(w http.ResponseWriter, err error) { http.Error(w, err.Error(), http.StatusConflict) }}
	server := httptest.NewServer(r)
	t.Cleanup(server.Close)
	return r, &Client{HTTP: server.Client(), ReadError: func(status int, body []byte) error {
		return fmt.Errorf("%d %s", status, strings.TrimSpace(string(body)))
	}}, server.Listener.Addr().String()
}

func TestFirstHandlerServes(t *testing.T) {
	r, client, address := serve(t)
	expect := func(want string) {
		t.Helper()
		if got := fmt.Sprint(double.Do(t.Context(), client, address, 21)); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	expect("0 404 404 page not found")
	double.Serve(r, nil)
	if _, err := double.Local(r)(t.Context(), 21); !errors.Is(err, ErrStarting) {
		t.Errorf("without a handler: got %v", err)
	}
	double.Serve(r, func(_ context.Context, n int) (int, error) { return 2 * n, nil })
	double.Serve(r, func(context.Context, int) (int, error) { return 0, errors.New("the second handler") })
	expect("42 <nil>")
}

func TestLimitsOfCalls(t *testing.T) {
	r, client, address := serve(t)
	remaining := Get[time.Duration]("/remaining")
	remaining.Serve(r, func(ctx context.Context, _ None) (time.Duration, error) {
		deadline, _ := ctx.Deadline()
		return time.Until(deadline), nil
	})
	for asked, want := range map[time.Duration]time.Duration{30 * time.Minute: 30 * time.Minute, 9 * time.Hour: r.MaxTimeout} {
		if got, err := remaining.Within(asked).Do(t.Context(), client, address, None{}); err != nil || got > want || got < want/2 {
			t.Errorf("within %v: the handler has %v, %v; want about %v", asked, got, err, want)
		}
	}
	repeat := Post[string, string]("/repeat")
	repeat.Serve(r, func(_ context.Context, s string) (string, error) { return s + s, nil })
	if _, err := repeat.Do(t.Context(), client, address, strings.Repeat("a", MaxBytes/2)); err == nil || !strings.Contains(err.Error(), "more than") {
		t.Errorf("a large response: got %v", err)
	}
}

func TestMapIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var begun atomic.Int32
		release, results := make(chan struct{}), make(chan []int)
		go func() {
			results <- Map([]int{1, 2, 3, 4, 5}, 2, func(n int) int {
				begun.Add(1)
				<-release
				return -n
			})
		}()
		if synctest.Wait(); begun.Load() != 2 {
			t.Errorf("%d calls at once, want 2", begun.Load())
		}
		close(release)
		if got := <-results; !slices.Equal(got, []int{-1, -2, -3, -4, -5}) {
			t.Errorf("got %v", got)
		}
	})
}

func TestWhileLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var leads, works atomic.Bool
		go WhileLeader(t.Context(), time.Second, leads.Load, func(ctx context.Context) {
			works.Store(true)
			<-ctx.Done()
			works.Store(false)
		})
		for _, want := range []bool{false, true, false, true} {
			leads.Store(want)
			<-time.After(2 * time.Second)
			if synctest.Wait(); works.Load() != want {
				t.Errorf("leads is %t, but works is not", want)
			}
		}
	})
}

func TestSendersFollowTheNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var senders Senders[atomic.Bool]
		ctx, cancel := context.WithCancel(t.Context())
		update := func(nodes ...string) {
			senders.Update(ctx, nodes, func(string) *atomic.Bool { return new(atomic.Bool) }, func(ctx context.Context, node string, runs *atomic.Bool) {
				if runs.Swap(true) {
					t.Errorf("%s has two senders", node)
				}
				<-ctx.Done()
				runs.Store(false)
			})
			synctest.Wait()
		}
		update("a", "b", "b")
		a, b := senders.Of["a"], senders.Of["b"]
		update("b", "c")
		if a.Load() || !b.Load() || senders.Of["b"] != b || !senders.Of["c"].Load() || len(senders.Of) != 2 {
			t.Errorf("after a has left and c has joined: a runs %v, b runs %v, all: %v", a.Load(), b.Load(), senders.Of)
		}
		cancel()
		senders.Wait()
		if b.Load() {
			t.Error("Wait has returned before a sender")
		}
	})
}
