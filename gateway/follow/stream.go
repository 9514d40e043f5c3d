package follow

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"grapevine/gateway/announced/endpoints"
	"grapevine/gateway/discovery"
	"grapevine/internal/base/sse"
	"grapevine/kv"
	"grapevine/kv/ephemeral"
)

// maxPending limits the size of a state or a change that is being received, in bytes.
const maxPending = 1 << 30

// instances is the prefix of the keys of instances. A gateway reads these, their endpoints, and discovered lists.
// Other ephemeral keys are only for nodes.
const instances = "gateway/instances/"

func isRelevant(key kv.Key) bool {
	return strings.HasPrefix(string(key), "gateway/") && (!ephemeral.Is(key) || strings.HasPrefix(string(key), instances) ||
		endpoints.RouteOf(key) != "" || discovery.LocationOf(key) != "")
}

// errReset means that the agent can't continue from the stream's revision.
var errReset = errors.New("the agent can't continue from the last received revision")

type endError struct{ reason string }

func (e *endError) Error() string { return "the agent ended the stream: " + e.reason }

// stream receives one stream and applies it to a mirror. The stream begins with the state, which is applied
// when it is complete. Changes follow. Each is applied when its last event has been received.
type stream struct {
	mirror *kv.Mirror

	began, whole bool
	rev          kv.Rev // of the state
	epochID      [16]byte
	entries      []kv.Entry
	changes      []kv.Event
	size         int // size of the events that have not been applied

	// missing contains the instances that the mirror had before the agent sent its state, and that are not in
	// that state. They stay in the mirror as orphaned until reclaimed, so that their services have time to
	// announce themselves again.
	missing   map[kv.Key]bool
	reclaimed time.Time
}

// process processes an event. After an error the stream must be closed. Unknown events are ignored, so that newer
// agents can add some.
func (t *stream) process(e sse.Event) error {
	if len(t.missing) > 0 && !time.Now().Before(t.reclaimed) {
		if err := t.dropMissing(); err != nil {
			return err
		}
	}
	switch e.Name {
	case "state":
		return t.begin(e)
	case "put", "delete", "sync":
		if !t.began {
			return fmt.Errorf("the agent sent %s before its state", e.Name)
		}
		if e.Name == "sync" {
			return t.sync(e)
		}
		return t.change(e)
	case "reset":
		return errReset
	case "end":
		end, err := decode[end](e)
		if err != nil {
			return err
		}
		return &endError{end.Reason}
	}
	return nil
}

func (t *stream) begin(e sse.Event) error {
	if t.began {
		return errors.New("the agent sent its state twice")
	}
	s, err := decode[state](e)
	if err != nil {
		return err
	}
	t.began = true
	t.reclaimed = time.Now().Add(s.reclaim())
	t.rev, t.epochID, err = s.point()
	return err
}

func (t *stream) change(e sse.Event) error {
	c, err := decode[change](e)
	if err != nil {
		return err
	}
	what := kv.EventPut
	if e.Name == "delete" {
		what = kv.EventDelete
	}
	entry, err := c.entry(what == kv.EventDelete)
	if err != nil {
		return err
	}
	if t.size += len(e.Data); t.size > maxPending {
		return fmt.Errorf("the agent sent more than %d MiB at once", maxPending>>20)
	}
	switch {
	case !isRelevant(entry.Key):
	case t.whole:
		delete(t.missing, entry.Key)
		t.changes = append(t.changes, kv.Event{Type: what, Entry: entry})
	case what == kv.EventDelete:
		return fmt.Errorf("key %s: is deleted within a state", entry.Key)
	default:
		t.entries = append(t.entries, entry)
	}
	if !t.whole || e.ID == "" {
		return nil
	}
	rev, err := parseRev(e.ID)
	if err != nil {
		return err
	}
	return t.show(rev)
}

// sync processes a sync event. The first one marks the end of the state. Later ones contain the agent's current
// revision.
func (t *stream) sync(e sse.Event) error {
	s, err := decode[synced](e)
	if err != nil {
		return err
	}
	rev, err := parseRev(s.Rev)
	if err != nil {
		return err
	}
	if t.whole {
		return t.show(rev)
	}
	if rev != t.rev {
		return fmt.Errorf("the state of revision %s ends at %s", t.rev, rev)
	}
	if time.Now().Before(t.reclaimed) {
		t.keepMissing()
	}
	err = t.mirror.Replace(t.rev, t.epochID, t.entries)
	t.whole, t.entries, t.size = true, nil, 0
	return err
}

// show applies the received changes to the mirror. rev is their revision.
func (t *stream) show(rev kv.Rev) error {
	err := t.mirror.Apply(rev, t.changes)
	t.changes, t.size = nil, 0
	return err
}

// keepMissing adds to the state the instances that the mirror has and the state lacks. An agent that has just
// started does not yet know all services that had announced themselves to it.
func (t *stream) keepMissing() {
	there := map[kv.Key]bool{}
	for _, entry := range t.entries {
		there[entry.Key] = true
	}
	t.missing = map[kv.Key]bool{}
	for entry := range t.mirror.View().Under(instances) {
		if there[entry.Key] {
			continue
		}
		own := *entry.Own // views are shared, so don't modify the entry's
		own.Orphaned = true
		entry.Own = &own
		t.missing[entry.Key] = true
		t.entries = append(t.entries, entry)
	}
}

// dropMissing removes the missing instances that were not announced again.
func (t *stream) dropMissing() error {
	var gone []kv.Event
	for key := range t.missing {
		gone = append(gone, kv.Event{Type: kv.EventDelete, Entry: kv.Entry{Key: key}})
	}
	t.missing = nil
	return t.mirror.Apply(t.mirror.View().Rev(), gone)
}
