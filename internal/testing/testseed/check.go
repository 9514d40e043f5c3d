package testseed

import (
	"errors"
	"flag"
	"strconv"
	"sync"
	"testing"
	"time"

	"pgregory.net/rapid"
)

// shrinkLimit leaves time for the last attempts, so that shrinking ends within 30 seconds.
const shrinkLimit = 25 * time.Second

// rapid's settings are global, and tests run in parallel.
var configureOnce sync.Once

// Check is rapid.Check with the seed First, unless the flag -rapid.seed has one. A failure writes no file.
func Check(t testing.TB, property func(*rapid.T)) {
	t.Helper()
	seed := First(t)
	configureOnce.Do(func() {
		if err := configureRapid(seed); err != nil {
			t.Fatal(err)
		}
	})
	rapid.Check(t, limitShrinking(t, property))
}

func configureRapid(seed uint64) error {
	err := flag.Set("rapid.nofailfile", "true")
	if flag.Lookup("rapid.seed").Value.String() != "0" {
		return err
	}
	return errors.Join(err, flag.Set("rapid.seed", strconv.FormatUint(seed, 10)))
}

// limitShrinking skips the attempts that rapid makes after shrinkLimit. rapid doesn't check its own limit while it shrinks
// one number, which can take a thousand attempts.
func limitShrinking(t testing.TB, property func(*rapid.T)) func(*rapid.T) {
	var firstFailure time.Time
	isRepeat := false // rapid repeats each attempt that fails, and needs the same result then
	return func(rt *rapid.T) {
		expired := !firstFailure.IsZero() && time.Since(firstFailure) > shrinkLimit
		if expired && !isRepeat && !t.Failed() { // once t has failed, rapid runs the smallest case again for its output
			rt.SkipNow()
		}
		defer func() {
			if rt.Failed() && firstFailure.IsZero() {
				firstFailure = time.Now()
			}
			isRepeat = rt.Failed() && !isRepeat
		}()
		property(rt)
	}
}
