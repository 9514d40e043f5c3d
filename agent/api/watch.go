package api

import (
	"cmp"
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"math"
	"net/http"
	"time"

	"grapevine/agent/operation"
	"grapevine/kv"
)

// This file serves a watch: a stream of server-sent events with the changes of the keys under a prefix. A client that reconnects passes
// the last event id, which is a revision, and first gets the changes that it has missed. The events are:
//
//	state        only with state=1, as the first event: puts for all existing keys follow
//	put, delete  a key was written or deleted
//	sync         everything up to a revision has been sent
//	reset        the missed changes are no longer kept, so the client must read the prefix again
//	end          the agent is stopping
//
// A follower is an embedded gateway that gets its whole configuration through a watch with state=1.

// errHeartbeat is what stream.next returns when no change has arrived for Options.Heartbeat, so that a keepalive is due.
var errHeartbeat = errors.New("nothing changed for a while")

// Change is the data of a put event, and of a delete event without its value.
type Change struct {
	Key      string             `json:"key" doc:"the key"`
	Value    json.RawMessage    `json:"value,omitempty" doc:"the value; none for a delete"`
	Encoding operation.Encoding `json:"encoding,omitempty" doc:"the encoding of a value that is not JSON: text or base64"`
	ModRev   string             `json:"modRev" doc:"the revision of the change"`
	By       string             `json:"by,omitempty" doc:"who made it"`
	At       time.Time          `json:"at,omitzero" doc:"when, by the writer's clock; none for an ephemeral key"`
	Owner    *Owner             `json:"owner,omitempty" doc:"the owner of an ephemeral key; such keys have no history: a watch sends only their current state"`
}

// State is the data of a state event. The puts that follow it, until sync, are the complete state under the
// prefix at one moment. The events after sync are the changes since then.
type State struct {
	Rev     string `json:"rev" doc:"the revision at that moment"`
	EpochID string `json:"epochId" doc:"the id of its epoch, in hex; a different id means a different history"`
	// ReclaimMs tells a follower how long to keep instances that this agent lost in a restart, so that their
	// services have time to announce themselves again.
	ReclaimMs int64 `json:"reclaimMs" doc:"milliseconds that services still have to announce themselves again after a restart of the agent: until then instances may be missing; 0: none are missing"`
}

// Sync is the data of a sync event: everything up to this revision has been sent.
type Sync struct {
	Rev string `json:"rev" doc:"the revision"`
}

// Reset is the data of a reset event: the stream can't continue from the last revision. Read the prefix again, then
// continue after the id of the event. That revision may be older than the one that was read, but is never newer.
type Reset struct {
	Oldest string `json:"oldest" doc:"the oldest revision that a watch can begin after"`
}

// End is the data of the last event of a stream that the agent closes.
type End struct {
	Reason string `json:"reason" doc:"why it ends"`
}

func (a *API) watch(c *operation.Call) error {
	prefix := c.Query["prefix"]
	if err := checkPrefix(prefix); err != nil {
		return err
	}
	since, err := a.since(c)
	if err != nil {
		return err
	}
	whole := c.Query.On("state")
	if err := c.Covers(prefix); whole && err != nil { // a follower would serve a part of the configuration, without its restrictions
		return err
	}
	if why := a.waitingReason(); whole && why != "" {
		return operation.CodeNotReady.Errorf("state: this node may not know the current state: %s", why)
	}
	if c.R.Method == http.MethodHead {
		c.W.Header().Set("Content-Type", "text/event-stream")
		return nil
	}
	ctx, cancel := a.host.UntilClosed(c.R.Context())
	defer cancel(nil)
	s := stream{EventStream: operation.EventStream{W: c.W}, api: a, prefix: prefix, sees: c.Sees, visible: func(e kv.Entry) kv.Entry { return visible(c, e) }}
	if whole {
		remove := a.follow(c, &s)
		defer remove()
		err = s.beginWhole()
	} else {
		err = s.begin(since)
	}
	if err != nil {
		return err
	}
	return s.run(ctx)
}

// waitingReason returns the reason why the node may lack changes of its cluster, or "" if the node is up to date.
func (a *API) waitingReason() string {
	if a.Waiting == nil {
		return ""
	}
	return a.Waiting()
}

// since returns the revision from which the client continues. A browser that reconnects sends it in a header,
// which takes precedence over the URL.
func (a *API) since(c *operation.Call) (kv.Rev, error) {
	text := cmp.Or(c.R.Header.Get("Last-Event-ID"), c.Query["since"])
	if text == "" {
		return kv.Rev{}, nil
	}
	since, err := kv.ParseRev(text, a.epoch())
	switch {
	case err != nil:
		return since, operation.CodeBadRequest.Errorf("since: %v", err)
	case since.IsZero():
		// For the store, the zero revision means "from now on". A client that sends it refers to another
		// history, and has to read the prefix again.
		return kv.Rev{Epoch: math.MaxUint32}, nil
	}
	return since, nil
}

// pieceBytes is the approximate number of bytes of a state that are sent at a time.
const pieceBytes = 64 << 10

// stream is the state of one client's watch.
type stream struct {
	operation.EventStream
	api     *API
	prefix  string
	visible func(kv.Entry) kv.Entry // returns an entry without the parts that the client may not see
	// sees reports whether the client may see a key.
	sees func(kv.Key) bool
	// watcher yields the store's changes. It is nil once the stream has failed.
	watcher *kv.Watcher
	// replayed is the revision up to which the client must catch up before it gets the first sync event. synced means that this event
	// has been sent.
	replayed kv.Rev
	synced   bool
	sent     kv.Rev // last event id sent to the client
}

// begin starts a watch of the changes after the revision since, or from now on if since is zero.
func (s *stream) begin(since kv.Rev) error {
	s.Connect()
	watcher, err := s.api.Store.Watch(s.prefix, since)
	if err != nil {
		return s.fail(err)
	}
	s.watcher, s.replayed = watcher, since
	if since.IsZero() {
		s.replayed = watcher.Rev()
	}
	past, err := s.api.Store.History(s.prefix, watcher.Rev(), 0)
	if err != nil {
		return s.fail(err)
	}
	if len(past) > 0 {
		s.replayed = past[len(past)-1].Rev
	}
	return s.sync()
}

// beginWhole starts the watch at the current revision, and sends the whole state in pieces, because it may be
// large.
func (s *stream) beginWhole() error {
	s.Connect()
	view, watcher := s.api.Store.Follow(s.prefix)
	s.watcher, s.replayed = watcher, view.Rev()
	epochID := view.Head().EpochID
	s.Event("state", "", State{
		Rev: view.Rev().String(), EpochID: hex.EncodeToString(epochID[:]), ReclaimMs: s.api.Reclaiming().Milliseconds(),
	})
	for entry := range view.Under(s.prefix) {
		s.put("", entry)
		if s.Buffer.Len() >= pieceBytes {
			if err := s.Flush(); err != nil {
				return err
			}
		}
	}
	return s.sync()
}

// run sends changes and keepalives until the stream fails or ctx is done.
func (s *stream) run(ctx context.Context) error {
	for s.watcher != nil {
		batch, err := s.next(ctx)
		switch {
		case err == nil:
			err = s.send(batch)
		case errors.Is(err, errHeartbeat):
			err = s.progress()
		case errors.Is(err, operation.ErrStopping), ctx.Err() == nil:
			return s.fail(err)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// next waits for the next batch of changes. It returns errHeartbeat if a keepalive is due first.
func (s *stream) next(ctx context.Context) (kv.Batch, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, s.api.Heartbeat, errHeartbeat)
	defer cancel()
	batch, err := s.watcher.Next(ctx)
	if err != nil && ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	return batch, err
}

// send writes the changes of one revision. Only the last event has the id: a client that loses the connection in
// between gets the whole revision again.
func (s *stream) send(batch kv.Batch) error {
	batch.Events = operation.Only(batch.Events, func(e kv.Event) bool { return s.sees(e.Entry.Key) })
	if len(batch.Events) == 0 {
		return s.sync()
	}
	for i, e := range batch.Events {
		id := ""
		if i == len(batch.Events)-1 {
			id = batch.Rev.String()
		}
		if e.Type == kv.EventDelete {
			s.Event("delete", id, changeOf(e.Entry))
			continue
		}
		s.put(id, e.Entry)
	}
	s.sent = batch.Rev
	return s.sync()
}

func (s *stream) put(id string, entry kv.Entry) {
	change := changeOf(entry)
	change.Value, change.Encoding = operation.WireValue(s.visible(entry).Value)
	s.Event("put", id, change)
}

// changeOf describes the last change of e, without its value.
func changeOf(e kv.Entry) Change {
	by, _ := kv.AuthorOf(e.By)
	return Change{Key: string(e.Key), ModRev: e.ModRev.String(), By: by, At: e.At, Owner: ownerOf(e)}
}

// sync sends a sync event once, when everything that the client had missed is sent. It also flushes the buffer.
func (s *stream) sync() error {
	if !s.synced && s.watcher.Rev().Compare(s.replayed) >= 0 {
		s.synced = true
		s.mark(s.watcher.Rev())
	}
	return s.Flush()
}

// progress sends a keepalive. If keys that the client doesn't watch have changed, the keepalive is a sync event with the newer revision.
// Otherwise the client's last revision might have left the history by the time the client reconnects.
func (s *stream) progress() error {
	if s.watcher.Rev() == s.sent {
		s.Comment("alive")
	} else {
		s.mark(s.watcher.Rev())
	}
	return s.Flush()
}

// mark writes a sync event whose id is rev, so that a client that reconnects continues after rev.
func (s *stream) mark(rev kv.Rev) {
	s.sent = rev
	s.Event("sync", rev.String(), Sync{Rev: rev.String()})
}

// fail ends the stream because of err. It sends a reset event if the needed revisions have left the history, and an end event if the
// agent is stopping. Any other error is returned without an event.
func (s *stream) fail(err error) error {
	s.watcher = nil
	var compacted *kv.CompactedError
	switch {
	case errors.As(err, &compacted):
		// A browser reconnects automatically and sends the last event id that it received.
		s.Event("reset", s.api.Store.View().Rev().String(), Reset{Oldest: compacted.Oldest.String()})
	case errors.Is(err, operation.ErrStopping), errors.Is(err, kv.ErrClosed):
		s.Event("end", "", End{Reason: operation.ErrStopping.Error()})
	default:
		return err
	}
	return s.Flush()
}
