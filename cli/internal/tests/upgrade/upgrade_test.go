//go:build unix

// Package upgrade tests that an upgrade changes nothing that its operator didn't ask for. It gives the last release
// and today's program the same generated configuration and the same requests. Each difference must match an entry of
// acceptedChanges.
//
//	GRAPEVINE_SEED=17    begins with this seed
//	GRAPEVINE_SEEDS=500  runs this many seeds
//	GRAPEVINE_OLD        the commit or the absolute path of the old program; default: the last release
//	GRAPEVINE_NEW        the same for the new program; default: today's
package upgrade

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"grapevine/internal/testing/programs"
	"grapevine/internal/testing/released"
	"grapevine/internal/testing/testseed"
	"grapevine/internal/testing/testutil"
)

const defaultSeeds = 20

func TestMain(m *testing.M) {
	defer programs.Remove()
	m.Run()
}

func TestUpgradeKeepsBehaviour(t *testing.T) {
	testutil.Slow(t)
	before := oldProgram(t)
	after := newProgram(t)
	exemptions := countAcceptedChanges(t)
	for _, seed := range seeds(t) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			t.Parallel()
			s := newScenario(t, seed)
			before.prune(t, s)
			s.addRequests()
			report(t, seed, s, unacceptedDifferences(t, s, before, after, exemptions))
		})
	}
}

func oldProgram(t *testing.T) program {
	return namedProgram(t, cmp.Or(os.Getenv("GRAPEVINE_OLD"), released.Previous().Commit))
}

func newProgram(t *testing.T) program {
	name := os.Getenv("GRAPEVINE_NEW")
	if name == "" {
		return program(programs.Path(t, "agent"))
	}
	return namedProgram(t, name)
}

func namedProgram(t *testing.T, name string) program {
	if filepath.IsAbs(name) {
		return program(name)
	}
	return program(released.Release{Commit: name}.Agent(t))
}

func seeds(t *testing.T) []uint64 { return slices.Collect(testseed.Each(t, defaultSeeds)) }
