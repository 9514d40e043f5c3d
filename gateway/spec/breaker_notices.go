package spec

// noticeDefaultThreshold tells the writer of a breaker without a threshold that the default ignores successes.
func noticeDefaultThreshold(c *checks, field string) {
	if c.d.stored {
		return
	}
	c.notice(field, "opens after 10 failures, however many requests succeed: to open it only in an outage, add failureThreshold: 0.9, with a short breakDuration such as 2s")
}

// switchesBreakerOff reports whether a cluster or the defaults were written with circuitBreaker: off.
func switchesBreakerOff(c *checks) bool { return isOff(findIn(c.n, breakerField)) }

// recordBreakerOff prepares the notice for an off that the defaults would override. Only the decoder sees the word, and
// only its caller knows the defaults.
func (cl *Cluster) recordBreakerOff(c *checks) {
	if cl.usesDefaults() && switchesBreakerOff(c) {
		const problem = "has no effect, because " + DefaultsKey + " gives the cluster a breaker: add useDefaults: false"
		c.d.breakersOff = append(c.d.breakersOff, c.d.note(findIn(c.n, breakerField).At, breakerField, "off", problem))
	}
}
