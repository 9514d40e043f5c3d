package testseed

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"pgregory.net/rapid"
)

func TestEach(t *testing.T) {
	for _, c := range []struct {
		seed, seeds string
		want        []uint64
	}{
		{"", "", []uint64{1, 2, 3}},
		{"17", "", []uint64{17, 18, 19}},
		{"17", "1", []uint64{17}},
	} {
		t.Setenv("GRAPEVINE_SEED", c.seed)
		t.Setenv("GRAPEVINE_SEEDS", c.seeds)
		if got := slices.Collect(Each(t, 3)); !slices.Equal(got, c.want) {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}

func TestCheckRepeatsItsCases(t *testing.T) {
	var runs [2][]uint64
	for i := range runs {
		Check(t, func(rt *rapid.T) { runs[i] = append(runs[i], rapid.Uint64().Draw(rt, "n")) })
	}
	if !slices.Equal(runs[0], runs[1]) {
		t.Errorf("got %v, and then %v", runs[0], runs[1])
	}
}

// recorder is a test whose failure is expected.
type recorder struct {
	testing.TB
	failure, log string
}

func (r *recorder) Errorf(format string, args ...any) { r.failure = fmt.Sprintf(format, args...) }
func (r *recorder) Logf(format string, args ...any)   { r.log += fmt.Sprintf(format, args...) }
func (r *recorder) Failed() bool                      { return r.failure != "" }
func (r *recorder) FailNow()                          {}

func TestFailureEndsSoonAndWritesNoFile(t *testing.T) {
	t.Chdir(t.TempDir())
	synctest.Test(t, func(t *testing.T) {
		r := &recorder{TB: t}
		var unlucky uint64
		var found time.Time
		Check(r, func(rt *rapid.T) {
			time.Sleep(time.Second)
			n := rapid.Uint64Min(1).Draw(rt, "n")
			if unlucky == 0 {
				unlucky, found = n, time.Now()
			}
			if n == unlucky {
				rt.Fatalf("an unlucky number")
			}
		})
		if took := time.Since(found); took > 30*time.Second {
			t.Errorf("shrinking took %v", took)
		}
		if !strings.Contains(r.failure, "failed after") || !strings.Contains(r.log, "an unlucky number") {
			t.Errorf("got the failure %q, and the log %q", r.failure, r.log)
		}
	})
	if files, err := os.ReadDir("."); err != nil || len(files) > 0 {
		t.Errorf("the failure left %v (%v)", files, err)
	}
}
