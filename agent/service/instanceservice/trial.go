package instanceservice

import (
	"fmt"
	"slices"
	"time"

	"grapevine/internal/base/escape"
	"grapevine/internal/base/xslices"
)

// This file decides whether a new instance may stay. docs/reference/services.md#the-trial-of-a-new-instance has the rules, and
// docs/design/services.md#the-trial their reasons.

const (
	// overtime is how much longer a trial lasts while it is in doubt. The balancer gives a failing instance one request in ten seconds.
	overtime = 20 * time.Second
	// MaxOvertime applies while all failures are from before the overtime, because an ejection keeps requests away for 30 seconds.
	MaxOvertime = 50 * time.Second
	// returnWithin is how long an instance may be missing from the reports, as it is while its agent restarts.
	returnWithin = 5 * time.Second

	// A trial asks for reports after minPause, or after pausePerGateway for each gateway if that is longer.
	minPause        = 500 * time.Millisecond
	pausePerGateway = 5 * time.Millisecond
)

// Outcome is the state of a trial.
type Outcome int

const (
	// Pending means that the trial goes on.
	Pending Outcome = iota
	// Passed means that there is no evidence against the instance.
	Passed
	// Skipped means that a trial would protect nothing.
	Skipped
	// Unknown means that no gateway has reported the instance.
	Unknown
	// Failed means that the instance is clearly worse than its siblings, or serves nobody.
	Failed
)

// Verdict is the result of a round of a trial.
type Verdict struct {
	Outcome Outcome
	// Why has the reason or the figures. While the trial is pending, it says what the trial waits for.
	Why string
}

// StartTrial decides whether a new instance is clearly worse than its siblings, which are the other instances that get the same
// requests. It ignores speed, because a new process is slow.
type StartTrial struct {
	Service, Instance string
	Length            time.Duration
	// Watch is for callers that don't run the instance. The trial then fails if the instance ends, and lasts even without a sibling.
	Watch bool

	seen    bool          // a gateway has reported the instance
	seenAt  time.Duration // when one has last done so
	started time.Time     // the start of its process
	tally   tally
}

// Pause returns how long to wait before asking the gateways again.
func (all Reports) Pause() time.Duration {
	return max(minPause, time.Duration(len(all.Gateways)+len(all.Silent))*pausePerGateway)
}

// Judge adds the reports of a round, which may be empty. elapsed is the time since the trial began.
func (t *StartTrial) Judge(all Reports, elapsed time.Duration) Verdict {
	everywhere := all.sightings(t.Service)
	leftOut := all.leftOut()
	// A read-only edge may be compromised, so its report can only speak for an instance.
	all.Gateways = xslices.Without(all.Gateways, func(g GatewayReport) bool { return g.ReadOnly })
	seen := all.sightings(t.Service)
	own := t.ownOf(seen)
	switch {
	case len(own) == 0 && len(all.Gateways)+len(all.Silent) == 0 && len(t.ownOf(everywhere)) > 0:
		return Verdict{Skipped, "only read-only edges report it"}
	case len(own) == 0:
		return t.judgeAbsence(all, elapsed)
	case t.Watch && t.seen && !own[0].Started.Equal(t.started):
		return Verdict{Failed, "it has restarted"}
	}
	t.seen, t.seenAt, t.started = true, elapsed, own[0].Started
	if why := whyNoRequests(own); why != "" {
		return Verdict{Skipped, why}
	}
	own = xslices.Without(own, sighting.hasNoSay)

	siblings, hasSibling := t.siblingsOf(own[0], seen)
	if wanted := own[0].service.DefaultVersion; t.lacksDefaultVersion(own[0], seen) {
		if elapsed < t.Length+overtime { // after a power cut, it may be on its way
			return Verdict{Pending, "an instance with the default version " + wanted}
		}
		const text = "clients get 503, because versions.default in gateway/clusters/%s is %s, which no instance has; this one has %q"
		return Verdict{Failed, fmt.Sprintf(text, t.Service, wanted, own[0].Version)}
	}
	if !hasSibling && !t.Watch {
		return Verdict{Skipped, "no other instance serves its requests"}
	}
	t.tally.addRound(own, siblings, hasSibling, elapsed)
	down := ""
	if !slices.ContainsFunc(t.ownOf(everywhere), sighting.isUsable) {
		down = own[0].Down
	}
	verdict := t.judgeRequests(down, hasSibling, elapsed)
	if verdict.Outcome == Passed && len(leftOut) > 0 {
		verdict.Why += "; not counted are the requests at read-only or silent gateways: " + escape.CutList(leftOut, 5)
	}
	return verdict
}

// leftOut returns the names of the gateways whose requests a trial doesn't count.
func (all Reports) leftOut() []string {
	names := slices.Clone(all.Silent)
	for _, g := range all.Gateways {
		if g.ReadOnly {
			names = append(names, g.Name)
		}
	}
	return names
}

func (t *StartTrial) ownOf(seen []sighting) []sighting {
	return xslices.Without(seen, func(s sighting) bool { return s.ID != t.Instance })
}

// judgeAbsence returns the verdict for a round in which no gateway reports the instance.
func (t *StartTrial) judgeAbsence(all Reports, elapsed time.Duration) Verdict {
	isOver := elapsed >= t.Length+overtime
	switch {
	case t.Watch && t.seen && len(all.Gateways) > 0 && elapsed >= t.seenAt+returnWithin:
		return Verdict{Failed, "it has ended"}
	case isOver && (!t.seen || elapsed >= t.seenAt+returnWithin):
		return Verdict{Unknown, "no gateway reports it"}
	}
	return Verdict{Pending, "a gateway to report it"}
}

// hasNoSay reports whether a gateway is closed for the service, or is not meant to reach the instance.
func (s sighting) hasNoSay() bool { return s.service.Idle != "" || s.Foreign }

// whyNoRequests returns why the instance of some sightings is meant to get no requests, or "".
func whyNoRequests(own []sighting) string {
	at := slices.IndexFunc(own, func(s sighting) bool { return !s.hasNoSay() })
	switch {
	case at < 0 && own[0].service.Idle != "":
		return own[0].service.Idle
	case at < 0:
		return "no gateway runs on the host of its loopback address"
	case own[at].Out == "" && own[at].Standby:
		return "it is a standby"
	}
	return own[at].Out
}

// siblingsOf returns the sightings of the instances that get the same requests as the one on trial, and reports whether one of them
// works.
func (t *StartTrial) siblingsOf(own sighting, seen []sighting) (siblings []sighting, works bool) {
	for _, s := range seen {
		if s.ID != t.Instance && (own.service.DefaultVersion == "" || s.Version == own.Version) {
			siblings = append(siblings, s)
			canServe := s.isUsable() || (s.LastResort && s.Down == "")
			works = works || (canServe && s.Failing == "")
		}
	}
	return siblings, works
}

// lacksDefaultVersion reports whether the service has a default version that no instance has, while the instance on trial serves no
// client that names its version.
func (t *StartTrial) lacksDefaultVersion(own sighting, seen []sighting) bool {
	wanted := own.service.DefaultVersion
	hasDefault := slices.ContainsFunc(seen, func(s sighting) bool { return s.Version == wanted && s.Out == "" })
	hasClients := slices.ContainsFunc(t.ownOf(seen), func(s sighting) bool { return s.Served > 0 })
	return wanted != "" && !hasDefault && !hasClients
}

// judgeRequests returns the verdict for the requests so far. The first argument says why no gateway can use the instance, or is "".
func (t *StartTrial) judgeRequests(down string, hasSibling bool, elapsed time.Duration) Verdict {
	end := t.Length + overtime
	if t.tally.failedOnlyBefore(t.Length) { // it has had no second chance yet
		end = t.Length + MaxOvertime
	}
	canWait := elapsed < end && !t.tally.isCostly()
	switch {
	case elapsed < t.Length:
		return Verdict{Pending, fmt.Sprintf("%s of real requests", t.Length)}
	case canWait && down != "":
		return Verdict{Pending, "a gateway that can use it"}
	case canWait && t.tally.isInDoubt():
		return Verdict{Pending, "further requests, because more of its requests fail or hang than those of the others"}
	case down != "":
		return Verdict{Failed, "no gateway can use it: " + down + "; " + t.tally.String()}
	case t.tally.isWorse():
		return Verdict{Failed, t.tally.String()}
	case !hasSibling:
		return Verdict{Passed, "it runs, but no other instance serves its requests, so nothing was compared"}
	case t.tally.own.Sent == 0:
		return Verdict{Passed, "it runs and accepts connections, but has had no request that can be compared"}
	}
	return Verdict{Passed, t.tally.String()}
}
