package outage

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"time"
)

// Step is the time between two calls of Tracks.Next.
const Step = 5 * time.Second

const (
	collapse    = 0.1 // of the earlier count and share of successes
	minSteps    = 6
	minRequests = 20
	// An outage needs that many missing successes, and earlier steps with a success. Otherwise, a scanner would cause
	// one between two rare visitors.
	minMissing, minActive = 10, 2
	// fading is the weight that the past keeps in each step. It then covers about five minutes.
	fading = 1 - 1.0/60
	// A subject is forgotten when its successes have faded to forgotten.
	forgotten = 0.2
	// A suspicion ends after maxPause without requests, and an outage after maxSilence.
	maxPause, maxSilence = 2 * time.Minute, time.Hour
	maxOutage            = 24 * time.Hour
	maxSubjects          = 5000
	// maxNameBytes is for all subjects together. It keeps the messages between nodes below their limit.
	maxNameBytes = 200_000
)

// Counts are the requests of a subject in a number of steps. Those that have met a maintenance or a configured 410 are excused.
type Counts struct {
	Served  float64 `json:"served,omitzero"`
	Failed  float64 `json:"failed,omitzero"`
	Excused float64 `json:"excused,omitzero"`
	Steps   float64 `json:"steps,omitzero"`
	Active  float64 `json:"active,omitzero"` // steps with a success
	// Lost is the part of Failed that a route would have had before it was changed or removed.
	Lost float64 `json:"lost,omitzero"`
	// Reason is the reason of most failures, and Lead its margin.
	Reason string  `json:"reason,omitzero"`
	Lead   float64 `json:"lead,omitzero"`
}

// plus returns weight times c, plus n.
func (c Counts) plus(weight float64, n Counts) Counts {
	n.Served += weight * c.Served
	n.Failed += weight * c.Failed
	n.Lost += weight * c.Lost
	n.Excused += weight * c.Excused
	n.Steps += weight * c.Steps
	n.Active += weight * c.Active
	if n.Reason == c.Reason {
		n.Lead += weight * c.Lead
		return n
	}
	n.Lead -= weight * c.Lead
	if n.Lead < 0 || n.Reason == "" {
		n.Reason, n.Lead = c.Reason, -n.Lead
	}
	return n
}

func (c Counts) requests() float64 { return c.Served + c.Failed }

// mostlyExcused reports whether nine tenths of the requests are excused.
func (c Counts) mostlyExcused() bool { return c.Excused > 0 && c.Excused >= 9*c.requests() }

// Tally has the counts of one step, by subject.
type Tally map[string]Counts

// Add adds to the counts of a subject.
func (t Tally) Add(subject string, n Counts) {
	if n != (Counts{}) {
		t[subject] = t[subject].plus(1, n)
	}
}

// Trim keeps the busiest subjects.
func (t Tally) Trim() { trim(t, Counts.requests) }

func trim[T any](subjects map[string]T, weight func(T) float64) {
	heaviest := func(a, b string) int { return cmp.Compare(weight(subjects[b]), weight(subjects[a])) }
	size := 0
	for i, subject := range slices.SortedFunc(maps.Keys(subjects), heaviest) {
		size += len(subject)
		if i >= maxSubjects || size > maxNameBytes {
			delete(subjects, subject)
		}
	}
}

// Track is what is known about a subject.
type Track struct {
	// Recent has the steps that look like an outage. Past doesn't change meanwhile.
	Past   Counts `json:"past"`
	Recent Counts `json:"recent,omitzero"`
	// Noticed is the end of the first step in Recent.
	Noticed time.Time     `json:"noticed,omitzero"`
	Silence time.Duration `json:"silence,omitzero"`
	// Down is set during an outage, and Recovered after clients were served again.
	Down      bool `json:"down,omitzero"`
	Recovered bool `json:"recovered,omitzero"`
	Loss      Loss `json:"loss,omitzero"`
}

// Tracks has the subjects with recent successes or an outage.
type Tracks map[string]Track

// Next returns the tracks after a step that ends now. It doesn't change all.
func (all Tracks) Next(tally Tally, now time.Time) Tracks {
	next := Tracks{}
	for subject := range tally {
		next[subject] = Track{}
	}
	maps.Copy(next, all)
	for subject, t := range next {
		t.countLoss(tally[subject], now)
		t.advance(tally[subject], now)
		next[subject] = t
		if t.Past.Served < forgotten || t.Silence >= maxSilence || (t.Down && now.Sub(t.Noticed) >= maxOutage) {
			delete(next, subject)
		}
	}
	trim(next, func(t Track) float64 {
		if t.Down {
			return math.Inf(1)
		}
		return t.Past.Served
	})
	return next
}

func (t *Track) advance(n Counts, now time.Time) {
	n.Steps, n.Active = 1, min(1, n.Served)
	t.Silence += Step
	if n.requests()+n.Excused > 0 {
		t.Silence = 0
	}
	if t.Down {
		t.Recent = t.Recent.plus(0.5, n)
		if n.Served > 0 && !t.collapsed() {
			*t = Track{Past: t.Past, Recovered: true}
		} else if t.Recent.mostlyExcused() || t.hasEndedWithItsLoad() {
			*t = Track{Past: t.Past}
		}
		return
	}
	if t.Recent.Steps == 0 {
		t.Noticed = now
	}
	t.Recent = t.Recent.plus(1, n)
	expected := t.expected(t.Past.Served)
	enough := n.Failed > 0 && t.Recent.Steps >= minSteps && t.Recent.requests() >= minRequests && expected >= minMissing
	intended := t.Recent.Excused > collapse*expected || t.Recent.mostlyExcused()
	switch {
	case intended && t.Recent.Served < collapse*expected: // keep the past for the end of the maintenance
		t.Recent = Counts{}
	case t.Past.Active < minActive, !t.collapsed(), t.Silence > maxPause, enough && t.failsAsUsual():
		t.Past = t.Past.plus(math.Pow(fading, t.Recent.Steps), t.Recent)
		t.Recent = Counts{}
	case enough:
		t.Down, t.Recovered = true, false
	}
}

// ofLoad are the reasons of failures that the number of requests has caused.
var ofLoad = []string{"rate_limited", "status 429", "overloaded", "queue_full", "queue_timeout"}

// hasEndedWithItsLoad reports whether the requests that caused the failures have stopped. Any other failure would
// also meet the next client.
func (t *Track) hasEndedWithItsLoad() bool {
	return t.Silence >= minSteps*Step && slices.Contains(ofLoad, t.Recent.Reason)
}

// expected scales a count of Past to the length of Recent.
func (t *Track) expected(count float64) float64 { return count * t.Recent.Steps / max(1, t.Past.Steps) }

func (t *Track) collapsed() bool {
	share := t.Past.Served / t.Past.requests()
	return t.Recent.Served < collapse*min(t.expected(t.Past.Served), share*t.Recent.requests())
}

// failsAsUsual reports whether the clients have left, and only those remain that have always failed, such as scanners.
func (t *Track) failsAsUsual() bool {
	usual := t.expected(t.Past.Failed)
	return t.Recent.Reason == t.Past.Reason && math.Abs(t.Recent.Failed-usual) < min(usual, t.expected(t.Past.Served))/2
}
