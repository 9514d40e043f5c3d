package discoveryservice

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"grapevine/gateway/discovery"
	"grapevine/gateway/spec"
	"grapevine/internal/base/xslices"
	"grapevine/kv"
	"grapevine/kv/ephemeral"
)

// target is a service that clusters discover.
type target struct {
	spec     *spec.Discover
	at       discovery.Location
	source   *source
	clusters []string         // their ids
	others   []discovery.Copy // of the other live nodes
	list     *discovery.List  // the latest one; nil: none yet
	served   *discovery.List  // the one in the live table

	watch     *watch    // nil while this node doesn't watch
	confirmed string    // digest of the list that the watch has reported; "": none, or it has failed since
	found     bool      // a watch of this node has reported instances, even before a restart
	problem   string    // why the watch fails
	skipped   string    // the problems of single entries in the confirmed list
	worded    time.Time // when problem was set
	retry     time.Time // when to begin the watch again; zero: the source retries by itself

	stored discovery.Copy // this node's copy
	keys   []kv.Key       // of that copy; nil: there is none

	// These are zero unless the node wants to watch, unless no live node stores list, and unless no node has the current list.
	wanted, unstored, unknown time.Time
	wasKnown                  bool // some node has had the current list since this process started
}

// Qualities of copies, the best first.
const (
	current = iota // a watch has confirmed the latest list
	failing        // it tells the other nodes why a watch fails
	kept
)

func (t *target) quality(c discovery.Copy) int {
	switch {
	case !t.source.has(c.Owner):
		return kept
	case c.Current && c.List != nil && c.List.Digest == t.list.Digest:
		return current
	case c.Problem != "":
		return failing
	}
	return kept
}

// watcher returns the first other node that has the current list, or "".
func (t *target) watcher() kv.OwnerID {
	for _, c := range t.others { // sorted by owner
		if t.quality(c) == current {
			return c.Owner
		}
	}
	return ""
}

func (t *target) isCurrent() bool { return t.confirmed != "" && t.confirmed == t.list.Digest }

// errUnknownName keeps a list when a node takes over whose resolver doesn't know private names. DNS is the only source
// that nodes use without being told to.
var errUnknownName = errors.New("the node that took over finds no records, and never has: if its DNS server doesn't know the name, " +
	"set --discovery-dns; if the records are gone, remove discover from the cluster")

// errNotSettled keeps a list when a node takes over from one that has lost Consul. The new watch has not seen that failure,
// so it can't know that Consul may have lost its data. A watch of Consul repeats its result at least every 30 s.
var errNotSettled = fmt.Errorf("a new watch finds no instances; waiting up to %v for them to be registered again, in case Consul has restarted", discovery.SettleTime)

func (w *watch) isUnproven(now time.Time) bool {
	return !w.reported && now.Sub(w.began) < discovery.SettleTime
}

// receive takes a result of the watch. Only a result gives a list a new stamp, so a node that returns with an old list
// can't replace a later one.
func (t *target) receive(r report, refuses func(netip.AddrPort) bool, now time.Time) {
	list, skipped, err := t.listOf(r, refuses)
	// A source that lists only unusable entries knows the service.
	emptied := err == nil && list.IsEmpty() && !t.list.IsEmpty() && (len(skipped) == 0 || len(r.instances) > 0)
	if emptied && !t.found && t.spec.DNS != nil {
		err = errUnknownName
	}
	if emptied && t.spec.Consul != nil && t.watch.isUnproven(now) {
		err = errNotSettled
	}
	if err != nil {
		t.fail(err, now)
		return
	}
	if !t.isCurrent() || list.Digest != t.confirmed {
		list.Stamp = now.UnixMicro()
		if t.list != nil { // its node's clock may be ahead
			list.Stamp = max(list.Stamp, t.list.Stamp+1)
		}
		t.list = list
	}
	t.confirmed, t.problem, t.skipped, t.found = list.Digest, "", "", t.found || !list.IsEmpty()
	t.watch.reported = true
	if len(skipped) > 0 {
		t.skipped = discovery.ProblemText(skipped)
	}
}

// listOf returns the list of a report without a stamp, and the problems of single entries.
func (t *target) listOf(r report, refuses func(netip.AddrPort) bool) (*discovery.List, discovery.EntryErrors, error) {
	skipped, valid := errors.AsType[discovery.EntryErrors](r.err)
	if r.err != nil && !valid {
		return nil, nil, r.err
	}
	list, err := discovery.NewList(t.list.KeepAddresses(r.instances), refuses)
	invalid, valid := errors.AsType[discovery.EntryErrors](err)
	if err != nil && !valid {
		return nil, nil, err
	}
	return list, slices.Concat(skipped, invalid), nil
}

func (t *target) fail(err error, now time.Time) {
	t.confirmed = ""
	if t.problem == "" || now.Sub(t.worded) >= rewordTime {
		t.problem, t.worded = discovery.ProblemText(err), now
	}
}

// pause ends the watch after an error that the source doesn't know about, and begins it again later.
func (t *target) pause(err error, now time.Time) {
	t.endWatch()
	t.fail(err, now)
	t.retry = now.Add(retryTime)
}

func (t *target) endWatch() {
	if t.watch != nil {
		t.watch.stop()
	}
	t.watch, t.confirmed = nil, ""
}

func (t *target) unwatch() {
	t.endWatch()
	t.problem, t.retry = "", time.Time{}
}

// since records since when a condition holds, and returns for how long.
func since(began *time.Time, holds bool, now time.Time) time.Duration {
	if !holds {
		*began = time.Time{}
		return 0
	}
	if began.IsZero() {
		*began = now
	}
	return now.Sub(*began)
}

// decide begins or ends the watch, and stores or withdraws the copy. It reports whether it waits for a time.
func (w *Watcher) decide(t *target, now time.Time) (waits bool) {
	watcher := t.watcher()
	waits = w.decideWatch(t, watcher, now)
	waits = w.decideCopy(t, now) || waits
	since(&t.unknown, watcher == "" && !t.isCurrent(), now)
	t.wasKnown = t.wasKnown || t.unknown.IsZero()
	return waits
}

func (w *Watcher) decideWatch(t *target, watcher kv.OwnerID, now time.Time) (waits bool) {
	s := t.source
	wanted := s.configured && (watcher == "" || watcher > w.o.Node)
	waited := since(&t.wanted, wanted, now)
	switch {
	case !wanted:
		t.unwatch()
		return false
	case t.confirmed != "" && !t.isCurrent() && watcher == "":
		if !t.unknown.IsZero() && now.Sub(t.unknown) >= firstReportTime {
			w.reconnect(s)
		}
		return true
	case t.watch != nil:
		return false
	case waited < w.delay(s) || now.Sub(s.since) < meetTime || now.Before(t.retry):
		return true
	}
	if err := w.open(s); err != nil {
		t.pause(err, now)
		return true
	}
	begun := &watch{target: t, began: now}
	t.watch = begun
	begun.stop = s.open.Watch(t.spec, func(list []discovery.Instance, err error) {
		w.post(func() { w.reports[begun] = report{list, err} })
	})
	return false
}

// reconnect begins all watches of a source again. It is for a node whose list differs from a later one that nobody
// confirms any more. Only the source can tell which is right, and an existing connection may have died silently.
func (w *Watcher) reconnect(s *source) {
	for t := range s.targets {
		t.endWatch()
		w.waiting[t] = true
	}
	s.open.Close()
	s.open = nil
}

func (w *Watcher) decideCopy(t *target, now time.Time) (waits bool) {
	own := discovery.Copy{Owner: w.o.Node, List: t.list, Current: t.isCurrent(), Found: t.found, Problem: t.problem}
	if own.Current {
		own.Skipped = t.skipped
	}
	quality := t.quality(own)
	stored, needless := false, quality == kept && t.list == nil
	for _, c := range t.others {
		if !t.list.After(c.List) {
			q := t.quality(c)
			stored, needless = true, needless || q < quality || q == quality && c.Owner < own.Owner
		}
	}
	waited := since(&t.unstored, !stored && !needless, now)
	switch adopts := quality == kept && t.keys == nil; {
	case needless:
		w.discard(t)
		return false
	case adopts && (stored || waited < w.delay(t.source)):
		return !stored
	case own == t.stored:
		return false
	case now.Before(t.retry) && t.stored.List != t.list && t.stored.Problem == t.problem:
		return true // there was no room for this list
	}
	if err := w.store(t, own); err != nil {
		t.pause(fmt.Errorf("the list can't be stored: %w", err), now)
		// The previous list must no longer count as current, so that another node takes over.
		if w.store(t, discovery.Copy{Owner: own.Owner, List: t.stored.List, Found: t.found, Problem: t.problem}) != nil {
			w.discard(t)
			t.stored.Problem = t.problem
		}
		return true
	}
	return false
}

// store replaces this node's copy. After an error, the previous copy is unchanged.
func (w *Watcher) store(t *target, c discovery.Copy) error {
	entries := c.Entries(t.spec.String())
	if w.keys-len(t.keys)+len(entries) > maxKeys {
		return fmt.Errorf("a node has %d keys of %d bytes for all lists; configure another node for the source", maxKeys, ephemeral.MaxValueBytes)
	}
	keys := make([]kv.Key, len(entries))
	for i, entry := range entries {
		if err := w.own.Put(entry.Key, entry.Value); err != nil {
			w.withdraw(without(keys[:i], t.keys)...)
			return err
		}
		keys[i] = entry.Key
	}
	w.withdraw(without(t.keys, keys)...)
	w.keys += len(keys) - len(t.keys)
	t.stored, t.keys = c, keys
	return nil
}

// discard withdraws this node's copy, the head first.
func (w *Watcher) discard(t *target) {
	slices.Reverse(t.keys)
	w.withdraw(t.keys...)
	w.keys -= len(t.keys)
	t.stored, t.keys = discovery.Copy{}, nil
}

func without(keys, others []kv.Key) []kv.Key {
	return xslices.Without(keys, func(key kv.Key) bool { return slices.Contains(others, key) })
}
