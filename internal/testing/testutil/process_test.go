package testutil

import (
	"fmt"
	"os/exec"
	"runtime"
	"testing"
)

// recorder keeps the message with which a helper ends a test.
type recorder struct {
	testing.TB
	message string
}

func (r *recorder) Fatalf(format string, args ...any) { r.Skip(fmt.Sprintf(format, args...)) }

func (r *recorder) Skip(args ...any) {
	r.message = fmt.Sprint(args...)
	runtime.Goexit()
}

// ending returns the message with which do ends its test, or "".
func ending(t *testing.T, do func(testing.TB)) string {
	r, done := &recorder{TB: t}, make(chan struct{})
	go func() {
		defer close(done)
		do(r)
	}()
	<-done
	return r.message
}

func TestWaitsEndWithTheProcess(t *testing.T) {
	p := Start(t, exec.Command("sh", "-c", "echo no $((1+1)) directories >&2; exit 3"))
	never := func() bool { return false }
	Contains(t, ending(t, func(t testing.TB) { p.Await(t, "it listens", never) }), "it listens", "exit status 3", "no 2 directories")
	Contains(t, ending(t, func(t testing.TB) { p.Log.Await(t, "listening") }), "listening", "no 2 directories")
	if got := ending(t, func(t testing.TB) { p.Log.Await(t, "directories") }); got != "" {
		t.Errorf("waiting for the last output: %s", got)
	}
}

func TestToolSkipsInMakeTest(t *testing.T) {
	find := func(t testing.TB) { Tool(t, "no-such-program", "sh") }
	t.Setenv("GRAPEVINE_SLOW", "")
	Contains(t, ending(t, find), "make test-slow")
	t.Setenv("GRAPEVINE_SLOW", "1")
	if got := ending(t, find); got != "" {
		t.Errorf("with GRAPEVINE_SLOW: %s", got)
	}
}
