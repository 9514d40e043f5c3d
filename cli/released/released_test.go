//go:build unix

package released_test

import (
	"testing"

	"grapevine/cli/released"
)

func TestFunctionsAgreeWithEach(t *testing.T) {
	released.Each(t, func(t *testing.T, r released.Release) {
		isFirst, isSecond := r.Commit == released.Commit, r.Commit == released.SecondCommit
		if (r.Decode(t) == released.Decode(t)) != isFirst || (r.Agent(t) == released.SecondAgent(t)) != isSecond {
			t.Errorf("%s has the programs %s and %s", r.Commit, r.Agent(t), r.Decode(t))
		}
	})
}
