package logqueue

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/internal/testing/testutil"
)

// output blocks each write until release is closed.
type output struct {
	release chan struct{}
	text    strings.Builder
	err     error
}

func (o *output) Write(p []byte) (int, error) {
	<-o.release
	if o.err != nil {
		return 0, o.err
	}
	return o.text.Write(p)
}

// An output that hangs delays no writer, and memory stays bounded. When the output
// accepts lines again, Resumed gets the number of dropped lines.
func TestStuckOutput(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		out := &output{release: make(chan struct{})}
		q := New(out, 0)
		told := uint64(0)
		q.Resumed = func(dropped uint64) { told += dropped; q.Write([]byte("resumed\n")) }
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error)
		go func() { done <- q.Run(ctx) }()
		line := []byte(strings.Repeat("x", 1023) + "\n")
		q.Write(line)
		synctest.Wait() // Run is now blocked, and can't take further lines
		for range 10_000 - 1 {
			q.Write(line)
		}
		synctest.Wait()
		if n := len(q.pending); n < MaxPending || n > MaxPending+len(line) || q.Dropped() == 0 {
			t.Errorf("%d bytes are pending, %d lines were dropped", n, q.Dropped())
		}
		close(out.release)
		synctest.Wait()
		if lines := strings.Count(out.text.String(), "x\n"); told != q.Dropped() || uint64(lines)+told != 10_000 || !strings.HasSuffix(out.text.String(), "x\nresumed\n") {
			t.Errorf("%d lines were written and %d reported as dropped, of 10,000", lines, told)
		}
		q.Write([]byte("last\n"))
		cancel()
		if err := <-done; err != nil || !strings.HasSuffix(out.text.String(), "last\n") {
			t.Errorf("at the end: %v", err)
		}
	})
}

func TestFailingOutput(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		out := &output{release: make(chan struct{}), err: errors.New("nobody reads")}
		close(out.release)
		q := New(out, time.Second)
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error)
		go func() { done <- q.Run(ctx) }()
		q.Write([]byte("a\n"))
		q.Write([]byte("b\n"))
		synctest.Wait()
		if q.Dropped() != 0 {
			t.Error("a line was written before its delay")
		}
		time.Sleep(time.Second + 1)
		synctest.Wait()
		if q.Dropped() != 2 {
			t.Errorf("Dropped returns %d", q.Dropped())
		}
		cancel()
		<-done
	})
}

func TestCollectedLinesAreWrittenOrCounted(t *testing.T) {
	var out strings.Builder
	q := New(&out, time.Second)
	q.collected.Spread()
	line := []byte(strings.Repeat("x", 999) + "\n")
	const count = 2*MaxPending/1000 + 3
	for range count {
		q.Write(line)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	q.Run(ctx)
	written := strings.Count(out.String(), string(line))
	if out.Len() != written*len(line) || out.Len() > MaxPending+2*spillAt || written+int(q.Dropped()) != count {
		t.Errorf("%d lines in %d bytes, and %d dropped; want %d in all", written, out.Len(), q.Dropped(), count)
	}
}

func TestEachLineAfterARestStartsTheTimer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const delay = 200 * time.Millisecond
		var out testutil.Log
		q := New(&out, delay)
		go func() { _ = q.Run(t.Context()) }()
		for i := range 3 {
			time.Sleep(time.Minute + delay/7)
			q.Write([]byte("line\n"))
			synctest.Wait()
			before := out.Count("line")
			time.Sleep(delay)
			synctest.Wait()
			if after := out.Count("line"); before != i || after != i+1 {
				t.Errorf("after %d lines: %d were written at once, and %d after the delay", i+1, before, after)
			}
		}
	})
}
