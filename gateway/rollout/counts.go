package rollout

import (
	"math"
	"time"

	"grapevine/kv"
)

// Subjects of counts that are not keys.
const (
	AllRequests = "all requests"
	OtherKeys   = "other keys"
)

// MaxSubjects is the number of a canary's keys that are counted separately; the others are counted as OtherKeys. At most
// as many further routes are counted because their clusters are changed, or because a changed route takes their requests.
const MaxSubjects = 200

// SubjectOf returns the subject that counts the requests of a canary's key. i is its index among the sorted keys.
func SubjectOf(i int, key kv.Key) string {
	if i >= MaxSubjects {
		return OtherKeys
	}
	return string(key)
}

// Lease is how long a node serves the new values of a canary after the leader's last Request about it. It is longer than an
// election, and than a round together with the write of a promotion.
const Lease = 15 * time.Second

// Request asks a gateway for its Report, and renews its Lease.
type Request struct {
	// Canary is the id of the running canary. Keys are then further routes to count. Before a start it is empty, and Keys
	// are the keys of the change.
	Canary string   `json:"canary,omitempty"`
	Keys   []kv.Key `json:"keys,omitempty"`
	// Apply ends the Record.Lead. No node ends it by its own clock, because without a leader nobody could abort a bad change.
	Apply bool `json:"apply,omitempty"`
}

// Report is a gateway's state with regard to a canary.
type Report struct {
	Unready string `json:"unready,omitempty"` // why the node is not ready

	// These fields answer a request before a start. Used: the node has had requests for them. Busy: it has any requests now.
	Used bool `json:"used,omitempty"`
	Busy bool `json:"busy,omitempty"`

	// Problem is why a canary node can't serve the new values.
	Problem string `json:"problem,omitempty"`
	// Since is when the counts began, by the node's clock. It is zero while the live table doesn't know the canary.
	Since  time.Time         `json:"since,omitzero"`
	Counts map[string]Counts `json:"counts,omitempty"` // by subject; none without requests
	// Before are the counts of the Record.Lead. Waiting is set until the node serves the new values.
	Before  map[string]Counts `json:"before,omitempty"`
	Waiting bool              `json:"waiting,omitempty"`
	// Failing are the first destinations of the counted routes and clusters that this node doesn't use.
	Failing []Failing `json:"failing,omitempty"`
}

// Handover is a node's part in a canary, which it passes to its next process in a restart.
type Handover struct {
	ID string `json:"id"`
	// Waiting and Before mean the same as in a Report.
	Waiting bool              `json:"waiting,omitempty"`
	Before  map[string]Counts `json:"before,omitempty"`
	// FailedBefore has the cluster and the address of each destination that has failed with the old values.
	FailedBefore [][2]string `json:"failedBefore,omitempty"`
}

// Failing is a destination that is unhealthy, is ejected or refuses connections, or a new one that the balancer avoids for
// its failures or its slowness. The other destinations hide that from clients.
type Failing struct {
	Subject string `json:"subject"`
	Address string `json:"address"`
	Reason  string `json:"reason"`
	Old     bool   `json:"old,omitempty"` // it failed on this node before the canary, too
}

// Bucket i of a histogram ends at shortest * 2^(i/perDoubling). The last one has no end.
const (
	Buckets     = 80
	shortest    = 250 * time.Microsecond
	perDoubling = 4
)

// position returns the place of a duration on the scale of the buckets, where bucket i is from i-1 to i.
func position(d time.Duration) float64 {
	return max(-1, perDoubling*math.Log2(float64(max(d, 1))/float64(shortest)))
}

// BucketOf returns the index of a duration in Counts.ByDuration.
func BucketOf(d time.Duration) int { return min(max(0, int(math.Ceil(position(d)))), Buckets-1) }

// Counts are numbers of requests.
type Counts struct {
	// ByDuration has the requests that are neither errors nor Cached. A fast error must not make a repaired route look slow.
	ByDuration   [Buckets]uint64 `json:"byDuration"`
	ServerErrors uint64          `json:"serverErrors"`
	ClientErrors uint64          `json:"clientErrors"`
	// Cached are the responses from the cache. A changed route begins with an empty one, so their durations can't be compared.
	Cached uint64 `json:"cached"`
	// Started includes the requests in progress. It is 0 for clusters and tenants, which are not known at the start.
	Started uint64 `json:"started"`
}

// Unfinished returns by how many the requests in progress have grown.
func (c *Counts) Unfinished() uint64 { return c.Started - min(c.Started, c.Requests()) }

// Requests returns the number of all finished requests.
func (c *Counts) Requests() uint64 { return c.Successes() + c.ServerErrors + c.ClientErrors + c.Cached }

// Successes returns the number of the requests in ByDuration.
func (c *Counts) Successes() (n uint64) {
	for _, count := range c.ByDuration {
		n += count
	}
	return n
}

// Follows reports whether c can be a later state of before.
func (c *Counts) Follows(before *Counts) bool {
	for i, count := range c.ByDuration {
		if count < before.ByDuration[i] {
			return false
		}
	}
	return c.ServerErrors >= before.ServerErrors && c.ClientErrors >= before.ClientErrors && c.Cached >= before.Cached && c.Started >= before.Started
}

// Add adds the requests that now has in addition to before, which is an earlier state of it.
func (c *Counts) Add(now, before *Counts) {
	for i := range c.ByDuration {
		c.ByDuration[i] += now.ByDuration[i] - before.ByDuration[i]
	}
	c.ServerErrors += now.ServerErrors - before.ServerErrors
	c.ClientErrors += now.ClientErrors - before.ClientErrors
	c.Cached += now.Cached - before.Cached
	c.Started += now.Started - before.Started
}

// Quantile returns the duration that a share q of the successful requests doesn't exceed, or 0 if there are none.
func (c *Counts) Quantile(q float64) time.Duration {
	rest := q * float64(c.Successes())
	for i, count := range c.ByDuration {
		if n := float64(count); n > 0 && rest <= n {
			return time.Duration(float64(shortest) * math.Exp2((float64(i-1)+rest/n)/perDoubling))
		}
		rest -= float64(count)
	}
	return 0
}

// Above returns the number of successful requests that took longer than d. It interpolates within a bucket, as Quantile does.
func (c *Counts) Above(d time.Duration) (n float64) {
	at := position(d)
	for i, count := range c.ByDuration {
		n += float64(count) * min(1, max(0, float64(i)-at))
	}
	return n
}

// Figures summarizes c.
func (c *Counts) Figures() Figures {
	ms := func(q float64) float64 { return math.Round(c.Quantile(q).Seconds()*1e4) / 10 }
	return Figures{Requests: c.Requests(), ServerErrors: c.ServerErrors, ClientErrors: c.ClientErrors, P50Ms: ms(0.5), P90Ms: ms(0.9)}
}
