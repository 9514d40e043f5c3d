package statuscmd

import (
	"testing"

	"grapevine/agent/api"
)

// A majority of the voters must be alive.
func TestDoctorCountsVoters(t *testing.T) {
	for _, row := range []struct {
		voters, reachable int
		level             string
	}{{1, 1, levelAdvice}, {2, 2, levelAdvice}, {3, 3, ""}, {3, 2, levelAdvice}, {3, 1, levelProblem}, {5, 4, ""}, {5, 3, levelAdvice}, {5, 2, levelProblem}, {0, 0, levelProblem}} {
		e := examination{status: api.Status{Cluster: &api.ClusterStatus{Voters: row.voters, Reachable: row.reachable, Tolerance: "x"}}}
		e.checkCluster()
		level := ""
		for _, f := range e.findings {
			level += f.Level
		}
		if level != row.level {
			t.Errorf("%d of %d: %q, want %q", row.reachable, row.voters, level, row.level)
		}
	}
}
