package outage

import "time"

// Loss is a series of failed requests that a route matched before a change, such as all its POSTs.
type Loss struct {
	Requests float64   `json:"requests,omitzero"` // stays zero if the series is no problem
	Noticed  time.Time `json:"noticed,omitzero"`  // the end of its first step
	Last     time.Time `json:"last"`
}

// countLoss judges a series only in its first step. One that was dismissed therefore stays so: its new track has no past.
func (t *Track) countLoss(n Counts, now time.Time) {
	if now.Sub(t.Loss.Last) > minSteps*Step {
		t.Loss = Loss{}
	}
	if n.Lost == 0 {
		return
	}
	ofScanners := t.Past.Reason == "status 404" && n.Lost*t.Past.Steps < 2*t.Past.Failed
	begins := t.Loss.Last.IsZero() && t.Past.Active >= minActive && !ofScanners
	if begins {
		t.Loss.Noticed = now
	}
	if begins || t.Loss.Requests > 0 {
		t.Loss.Requests += n.Lost
	}
	t.Loss.Last = now
}

// Narrowed reports whether a route has lost many requests through a change, but serves too many others for an outage.
func (t *Track) Narrowed() bool {
	return !t.Down && t.Loss.Requests >= minRequests && t.Recent.Failed < t.Loss.Requests
}
