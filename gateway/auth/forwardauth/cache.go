package forwardauth

import (
	"crypto/sha256"
	"encoding/binary"
	"strconv"
	"strings"
	"sync"
	"time"

	"grapevine/gateway/exchange"
	"grapevine/gateway/trace"
	"grapevine/internal/base/ttlcache"
)

const (
	// maxDecisions is the maximum number of cached decisions, and maxDecision the maximum size of one. So the cache
	// needs at most 40 MB.
	maxDecisions, maxDecision = 10_000, 4 << 10
	// maxLifetime is the longest time that a decision is cached.
	maxLifetime = time.Hour
)

// Cache contains reusable responses of forward authentication services that accept a request. The zero Cache is ready
// to use.
type Cache struct {
	setUp     sync.Once
	decisions ttlcache.Cache[key, *decision]
}

type key = [sha256.Size]byte

func (c *Cache) put(k key, d *decision, until time.Time) {
	c.setUp.Do(func() { c.decisions.Capacity = maxDecisions })
	c.decisions.Put(k, d, 1, until)
}

// key identifies everything that the service received, except the ids of the request and its trace, which are different
// each time.
func (a *checker) key(sub *exchange.Exchange) key {
	all := appendPart(appendPart(sub.Scratch(), a.scope), sub.Request.Authority)
	for _, f := range sub.Request.Fields {
		if !isID(f.Name) {
			all = appendPart(appendPart(all, f.Name), f.Value)
		}
	}
	return sha256.Sum256(all)
}

func isID(name []byte) bool {
	return exchange.EqualName(name, correlation) || exchange.EqualName(name, trace.ParentHeader) || exchange.EqualName(name, trace.StateHeader)
}

// appendPart appends a part with its length, so that different lists of parts have different encodings.
func appendPart(all, part []byte) []byte {
	return append(binary.AppendUvarint(all, uint64(len(part))), part...)
}

// lifetimeOf returns how long a response may be reused for equal requests, or 0. The response must have max-age or
// s-maxage in Cache-Control (RFC 9111 §5.2.2). The directive private doesn't prevent reuse, because equal requests have
// the same cookies and tokens.
func lifetimeOf(fields exchange.Fields) time.Duration {
	if fields.Has("Set-Cookie") { // each client must get its own
		return 0
	}
	age, shared := -1, -1
	for value := range fields.Values("Cache-Control") {
		for directive := range strings.SplitSeq(strings.ToLower(string(value)), ",") {
			name, argument, _ := strings.Cut(strings.TrimSpace(directive), "=")
			seconds, err := strconv.ParseUint(strings.Trim(argument, `"`), 10, 31)
			switch {
			case name == "no-store" || name == "no-cache":
				return 0
			case name == "max-age" && err == nil:
				age = int(seconds)
			case name == "s-maxage" && err == nil:
				shared = int(seconds)
			}
		}
	}
	if shared >= 0 {
		age = shared
	}
	return min(time.Duration(max(age, 0))*time.Second, maxLifetime)
}
