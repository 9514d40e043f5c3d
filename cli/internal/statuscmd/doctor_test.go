package statuscmd

import (
	"strings"
	"testing"

	"grapevine/agent/api"
	"grapevine/agent/membership"
	"grapevine/gateway/upstream"
	"grapevine/gateway/upstream/queue"
	"grapevine/internal/base/finding"
)

// The list of problems reports a lost quorum.
func TestDoctorCountsVoters(t *testing.T) {
	for _, row := range []struct {
		voters, reachable int
		level             finding.Level
	}{{1, 1, levelAdvice}, {2, 2, levelAdvice}, {3, 3, ""}, {3, 2, levelAdvice}, {3, 1, ""}, {5, 4, ""}, {5, 3, levelAdvice}, {5, 2, ""}, {0, 0, ""}} {
		e := examination{status: api.Status{Cluster: &membership.ClusterStatus{Voters: row.voters, Reachable: row.reachable, Tolerance: "x"}}}
		e.checkVoters()
		var level finding.Level
		for _, f := range e.findings {
			level += f.Level
		}
		if level != row.level {
			t.Errorf("%d of %d: %q, want %q", row.reachable, row.voters, level, row.level)
		}
	}
}

func TestDoctorFindsADistantOwner(t *testing.T) {
	for q, want := range map[queue.Status]string{
		{RoundTripMs: 300, HeldMs: 100}:                     "unused for 75%",
		{RoundTripMs: 300, HeldMs: 100, OwnerRegion: "far"}: "unused for 75%",
		{RoundTripMs: 300, HeldMs: 5000}:                    "",
		{RoundTripMs: 1, HeldMs: 1}:                         "",
		{OwnerRegion: "naer"}:                               `no node in region "naer"`,
	} {
		q.Owner = "e"
		e := examination{members: []membership.Member{{Node: "e", Region: "far"}}}
		e.checkOwner("c", &q)
		got := ""
		for _, f := range e.findings {
			got += f.What
		}
		if !strings.Contains(got, want) || (got == "") != (want == "") {
			t.Errorf("%+v: got %q, want %q", q, got, want)
		}
	}
}

func TestDoctorDoesNotTellAFounderWithoutItsDiskToWait(t *testing.T) {
	const rejoin = "restart it with --join TOKEN --adopt"
	var status api.Status
	status.WaitingCode = finding.NotReady.Code
	if got := alarmsOf(status)[0].Remedy; !strings.HasPrefix(got, "wait until") {
		t.Errorf("without an alarm, the advice is %q", got)
	}
	status.Findings = []finding.Finding{{Code: finding.ClusterNotFormed.Code, Remedy: rejoin}}
	if got := alarmsOf(status)[0].Remedy; got != rejoin {
		t.Errorf("the first advice is %q, want %q", got, rejoin)
	}
}

func TestDoctorFindsAnInstanceThatReportsAFailure(t *testing.T) {
	healthy := upstream.ForwardDestination{Address: "http://a", Instance: "a", Health: "unknown", Status: "healthy", Use: "yes"}
	sick := upstream.ForwardDestination{Address: "http://b", Instance: "b", Health: "unknown", Status: "unhealthy", Use: "last"}
	configured := upstream.ForwardDestination{Address: "http://c", Health: "unknown", Status: "unhealthy", Use: "last"}
	for want, destinations := range map[string][]upstream.ForwardDestination{
		"problem: cluster shop has no working destination: http://b: it reports that it is unhealthy": {sick},
		"": {healthy, sick, configured},
	} {
		var e examination
		e.clusters.Clusters = []upstream.LiveCluster{{ID: "shop", Destinations: destinations}}
		e.checkBackends()
		got := ""
		for _, f := range e.findings {
			got += string(f.Level) + ": " + f.What
		}
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
