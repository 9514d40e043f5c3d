package reach

import "time"

// Quiet is the minimum time between two log lines about lost connections.
const Quiet = 10 * time.Second

// Outage limits the log lines about lost connections. The zero Outage is ready for use.
type Outage struct {
	began bool      // a connection or a failure was logged
	lost  bool      // the last log line was about a failure
	last  time.Time // time of the last log line about a failure
	count int       // failures since then, which were not logged
}

// Lost records a lost connection or a failed attempt. If log is true, the caller must log it, together with the
// number of earlier failures that were not logged.
func (o *Outage) Lost() (suppressed int, log bool) {
	if o.lost || !o.last.IsZero() && time.Since(o.last) < Quiet {
		o.count++
		return 0, false
	}
	suppressed = o.count
	o.began, o.lost, o.last, o.count = true, true, time.Now(), 0
	return suppressed, true
}

// Over records an established connection. If log is true, the caller must log it, together with the number of
// failed attempts that were not logged. log is true for the first connection, and after a logged failure.
func (o *Outage) Over() (attempts int, log bool) {
	attempts, log = o.count, !o.began || o.lost
	o.began, o.lost, o.count = true, false, 0
	return attempts, log
}
