package announcecmd

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"

	"grapevine/announce"
)

func TestCheckReportsChangesOfHealth(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const results = "--+----+-+++---"
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		checks := 0
		get := func(context.Context, string) error {
			checks++
			if checks == len(results) { // a check that a signal interrupts is no failure
				stop()
			}
			if results[checks-1] == '-' {
				return errors.New("no answer")
			}
			return nil
		}
		var reports []string
		report := func(h announce.Health) error {
			reports = append(reports, fmt.Sprint(h, " after ", checks))
			return nil
		}
		w := Wrapping{Config: announce.Config{Logger: slog.New(slog.DiscardHandler)}}
		w.keepChecking(ctx, report, get)
		if want := []string{"unhealthy after 6", "healthy after 11"}; !slices.Equal(reports, want) {
			t.Errorf("got %q, want %q", reports, want)
		}
	})
}
