package progress_test

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/internal/base/progress"
)

// paced calls transfer with chunks of a size, one each second, until it has failed or was called count times.
func paced(transfer func([]byte) (int, error), size, count int) {
	for range count {
		time.Sleep(time.Second)
		if _, err := transfer(make([]byte, size)); err != nil {
			return
		}
	}
}

func TestDeadlines(t *testing.T) {
	const timeout, steps = 5 * time.Second, 100
	for _, row := range []struct {
		name        string
		size, count int           // of the other side's chunks
		fails       time.Duration // 0: the transfer succeeds
	}{
		{"slow", progress.Step / 2, 2 * steps, 0},
		{"silent", 0, 0, timeout},
		{"single bytes", 1, 1000, timeout},
		{"stalls", progress.Step, 10, 10*time.Second + progress.Stall},
	} {
		for _, direction := range []string{"read", "write"} {
			t.Run(row.name+"/"+direction, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					near, far := net.Pipe()
					c, began := progress.Conn(near), time.Now()
					transfer, other := func(b []byte) (int, error) { return io.ReadFull(c, b) }, far.Write
					if direction == "write" {
						transfer, other = c.Write, far.Read
					}
					done := make(chan struct{})
					go func() { paced(other, row.size, row.count); close(done) }()
					c.SetDeadline(began.Add(timeout))
					_, err := transfer(make([]byte, steps*progress.Step))
					if took := time.Since(began); row.fails == 0 && err != nil || row.fails > 0 && (!errors.Is(err, os.ErrDeadlineExceeded) || took != row.fails) {
						t.Errorf("got %v after %v, want a timeout after %v", err, took, row.fails)
					}
					c.Close()
					<-done
				})
			})
		}
	}
}

func TestResponseMayFollowASlowRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		go func() {
			paced(far.Read, progress.Step, 60)
			paced(far.Write, 1, 1)
		}()
		c := progress.Conn(near)
		c.SetDeadline(time.Now().Add(5 * time.Second))
		_, wrote := c.Write(make([]byte, 60*progress.Step))
		_, read := c.Read(make([]byte, 1))
		if err := errors.Join(wrote, read); err != nil {
			t.Error(err)
		}
	})
}

// net/http aborts a read with a deadline in the past, while it may be writing.
func TestProgressDoesNotUndoAnAbort(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		go paced(far.Read, progress.Step, 1)
		c := progress.Conn(near)
		c.SetReadDeadline(time.Unix(1, 0))
		c.Write(make([]byte, progress.Step))
		began := time.Now()
		if _, err := c.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) || time.Since(began) > 0 {
			t.Errorf("got %v after %v", err, time.Since(began))
		}
	})
}

func TestWithTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		ctx, onStep, cancel := progress.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		r, w := io.Pipe()
		go func() { paced(w.Write, progress.Step/2, 100); w.Close() }()
		io.Copy(io.Discard, progress.Reader(r, onStep))
		<-ctx.Done()
		if took, want := time.Since(began), 100*time.Second+progress.Stall; took != want || context.Cause(ctx) != context.DeadlineExceeded {
			t.Errorf("got %v after %v, want a timeout after %v", context.Cause(ctx), took, want)
		}
	})
}
