package acme

import (
	"context"
	"encoding/json"
	"strings"
	"time"

	"grapevine/agent/acme/dnsprovider"
	"grapevine/internal/base/sleep"
	"grapevine/kv"
)

const (
	txtPrefix = "cluster/acme-txt"
	// cachedFor is how long a resolver may keep an answer.
	cachedFor = dnsprovider.TTL + 5*time.Second
	// A record that is left behind is removed again after each sweepEvery, for up to sweepFor.
	sweepEvery = time.Minute
	sweepFor   = 24 * time.Hour
)

// txtRecord is the DNS record of a challenge. It is in the store from before its creation until resolvers have forgotten it.
type txtRecord struct {
	Host      string `json:"host"`
	Name      string `json:"name"`
	Value     string `json:"value"`
	ByCommand bool   `json:"byCommand,omitempty"`
	// Term is the start of the term whose order uses it; zero: the order has ended.
	Term    time.Time `json:"term,omitzero"`
	Removed bool      `json:"removed,omitempty"`
	At      time.Time `json:"at"` // of its creation or removal
}

func (r txtRecord) folder() string { return txtPrefix + "/" + safe(r.Name) }

func (r txtRecord) key() kv.Key { return kv.Key(r.folder() + "/" + safe(r.Value)) }

func readTXT(entry kv.Entry) (r txtRecord) {
	if json.Unmarshal(entry.Value, &r) != nil {
		return txtRecord{Removed: true}
	}
	return r
}

// untilVisible returns how long the server must not look for a new record. If it has looked at the same name for another
// host, such as the wildcard, its resolver still has that answer.
func (t *term) untilVisible(r txtRecord) time.Duration {
	wait := t.config.DNSWait
	for entry := range t.o.Store.View().Under(r.folder()) {
		switch other := readTXT(entry); {
		case entry.Key == r.key():
		case other.Removed:
			wait = max(wait, min(t.until(other.At.Add(cachedFor)), cachedFor))
		default: // the server may look for it before the new record has spread
			return t.config.DNSWait + cachedFor
		}
	}
	return wait
}

// afterRemoval returns the operations that store the result of removeTXT.
func (t *term) afterRemoval(r txtRecord, err error) []kv.Op {
	r.Term = time.Time{}
	if err == nil {
		r.Removed = true
		r.At = t.o.Now()
	}
	ops := []kv.Op{putJSON(r.key(), r)}
	if p := providersPause(err, t.o.Now()); p != nil {
		ops = append(ops, p.put(t.authority, r.Host))
	}
	return ops
}

// sweep removes the records that orders and earlier leaders have left behind, until the term ends.
func (t *term) sweep() {
	for wait := time.Duration(0); sleep.For(t.lasting, wait); wait = sleep.ToBeat(sweepEvery) {
		var forgotten []kv.Op
		var left []txtRecord
		for entry := range t.o.Store.View().Under(txtPrefix) {
			switch r := readTXT(entry); {
			case r.Removed && t.until(r.At).Abs() > cachedFor:
				forgotten = append(forgotten, kv.Delete(entry.Key))
			case t.isLeft(r):
				left = append(left, r)
			}
		}
		t.remove(forgotten)
		for _, r := range left {
			if t.pauseOf(providersHosts) != nil || !t.removeLeft(r) {
				break
			}
		}
	}
}

// turnAtRecord keeps the removal of an old record apart from an order for the same name. The order may need the same value
// again, and a command may remove all values. Unlike the host's own turn, it is not held while the host waits in a queue.
func (t *term) turnAtRecord(ctx context.Context, host string) (done func(), err error) {
	return t.turn(ctx, "@record "+strings.TrimPrefix(host, "*."))
}

func (t *term) isLeft(r txtRecord) bool { return !r.Removed && !r.Term.Equal(t.began) }

// removeLeft removes a record that was left behind. It returns false if the others should wait for the next round.
func (t *term) removeLeft(r txtRecord) bool {
	done, err := t.turnAtRecord(t.lasting, r.Host)
	if err != nil {
		return false
	}
	defer done()
	entry, _ := t.o.Store.View().Get(r.key())
	if !t.isLeft(readTXT(entry)) { // an order has got the same challenge again
		return true
	}
	err = t.removeTXT(t.lasting, r)
	if t.lasting.Err() != nil {
		return false
	}
	if err != nil && t.until(r.At).Abs() > sweepFor {
		t.abandon(r, err)
		err = nil
	}
	if err != nil && providersPause(err, t.o.Now()) == nil {
		return false
	}
	_, failure := t.write(t.lasting, "removal of the DNS record "+r.Name, t.afterRemoval(r, err)...)
	return err == nil && failure == nil
}
