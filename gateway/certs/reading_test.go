package certs

import (
	"errors"
	"log/slog"
	"os"
	"syscall"
	"testing"
	"time"

	"grapevine/gateway/certs/certstest"
)

func TestHangingLocationDelaysNoOther(t *testing.T) {
	w := &watched{T: t, Watcher: NewWatcher(NewStore(), slog.New(slog.DiscardHandler)), dir: t.TempDir(), ca: certstest.NewAuthority(t, "Test Root")}
	w.issue("a.pem", "a.example")
	w.issue("b.pem", "b.example")
	w.use(Location{Cert: w.path("a.pem")}, Location{Cert: w.path("b.pem")})
	// Opening a pipe hangs until it has a writer.
	if err := errors.Join(os.Remove(w.path("a.pem")), syscall.Mkfifo(w.path("a.pem"), 0o600)); err != nil {
		t.Fatal(err)
	}
	w.watched[0].timeout, w.watched[1].timeout = time.Millisecond, time.Hour
	w.issue("b.pem", "b2.example")
	w.check()
	w.serves(1, "a.example", "b2.example")

	w.issue("a.pem", "a2.example")
	<-w.watched[0].pending.done
	w.check()
	w.serves(0, "a2.example", "b2.example")
}
