package panics

import (
	"net/http"
	"os"
	"os/exec"
	"strings"
	"testing"
)

func TestOnlyAnUnintendedPanicEndsATest(t *testing.T) {
	const child = "GRAPEVINE_PANICKING_CHILD"
	Recovered("on purpose")
	Recovered(http.ErrAbortHandler)
	if os.Getenv(child) != "" {
		defer func() { _ = recover() }() // as net/http does
		Watch(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic("a bug") })).ServeHTTP(nil, nil)
	}
	cmd := exec.Command(os.Args[0], "-test.run="+t.Name())
	cmd.Env = []string{child + "=1"}
	if output, err := cmd.CombinedOutput(); err == nil || !strings.Contains(string(output), "panic: a bug") {
		t.Errorf("got the error %v and the output %q, want a failure that names the panic", err, output)
	}
}
