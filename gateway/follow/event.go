package follow

import (
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"grapevine/gateway/spec"
	"grapevine/internal/base/sse"
	"grapevine/kv"
)

// The data of the events. The agent's API defines it: api.State, api.Change, api.Sync, api.End.
type (
	state struct {
		Rev       string `json:"rev"`
		EpochID   string `json:"epochId"`
		ReclaimMs int64  `json:"reclaimMs,omitempty"` // missing if the agent is older
	}
	change struct {
		Key      string          `json:"key"`
		Value    json.RawMessage `json:"value,omitempty"`
		Encoding string          `json:"encoding,omitempty"`
		ModRev   string          `json:"modRev"`
		By       string          `json:"by,omitempty"`
		At       time.Time       `json:"at,omitzero"`
		Owner    *owner          `json:"owner,omitempty"`
	}
	owner struct {
		Node        string `json:"node"`
		Incarnation uint64 `json:"incarnation"`
		Seq         uint64 `json:"seq"`
		Draining    bool   `json:"draining"`
		Orphaned    bool   `json:"orphaned"`
	}
	synced struct {
		Rev string `json:"rev"`
	}
	end struct {
		Reason string `json:"reason"`
	}
)

func decode[T any](e sse.Event) (T, error) {
	var t T
	if err := json.Unmarshal(e.Data, &t); err != nil {
		return t, fmt.Errorf("%s event with invalid data %.100q: %w", e.Name, e.Data, err)
	}
	return t, nil
}

func parseRev(text string) (kv.Rev, error) {
	if !strings.Contains(text, ".") {
		return kv.Rev{}, fmt.Errorf("revision %.100q: has no epoch", text)
	}
	return kv.ParseRev(text, 0)
}

// point returns the revision and the epoch id of a state.
func (s state) point() (rev kv.Rev, epochID [16]byte, err error) {
	if rev, err = parseRev(s.Rev); err != nil {
		return rev, epochID, err
	}
	id, err := hex.DecodeString(s.EpochID)
	if err != nil || len(id) != len(epochID) {
		return rev, epochID, fmt.Errorf("epoch id %.100q: is not the hex of %d bytes", s.EpochID, len(epochID))
	}
	return rev, [16]byte(id), nil
}

// reclaim returns how long services that were announced before the agent restarted may
// take to announce themselves again.
func (s state) reclaim() time.Duration {
	return min(time.Duration(max(s.ReclaimMs, 0)), maxReclaimMs) * time.Millisecond
}

// maxReclaimMs limits the reclaimMs that an agent may send. It is a minute, which is
// also how long nodes show the keys of a lost node.
const maxReclaimMs = 60_000

// entry returns the entry of a put. For a delete it only has a key.
func (c change) entry(deleted bool) (entry kv.Entry, err error) {
	if entry.Key, err = kv.ParseKey(c.Key); err != nil || deleted {
		return entry, err
	}
	if entry.ModRev, err = parseRev(c.ModRev); err == nil {
		entry.Value, err = c.value()
	}
	if err != nil {
		return kv.Entry{}, fmt.Errorf("key %s: %w", c.Key, err)
	}
	entry.By, entry.At = c.By, c.At
	if o := c.Owner; o != nil {
		entry.Own = &kv.Ownership{
			Owner: kv.OwnerID(o.Node), Mark: kv.OwnerMark{Incarnation: o.Incarnation, Seq: o.Seq},
			Draining: o.Draining, Orphaned: o.Orphaned,
		}
	}
	return entry, nil
}

func (c change) value() ([]byte, error) {
	if len(c.Value) == 0 {
		return nil, errors.New("has no value")
	}
	if c.Encoding == "" {
		return c.Value, nil
	}
	var text string
	if err := json.Unmarshal(c.Value, &text); err != nil {
		return nil, fmt.Errorf("a value with an encoding must be a JSON string: %w", err)
	}
	switch c.Encoding {
	case "text":
		return []byte(text), nil
	case "base64":
		return base64.StdEncoding.DecodeString(text)
	}
	return nil, fmt.Errorf("the encoding %.100q is unknown", c.Encoding)
}

func newChange(entry kv.Entry) change {
	c := change{Key: string(entry.Key), Value: entry.Value, ModRev: entry.ModRev.String(), By: entry.By, At: entry.At}
	if !spec.Embeds(entry.Value) {
		text, _ := json.Marshal(base64.StdEncoding.EncodeToString(entry.Value)) // a string always marshals
		c.Value, c.Encoding = text, "base64"
	}
	if own := entry.Own; own != nil {
		c.Owner = &owner{string(own.Owner), own.Mark.Incarnation, own.Mark.Seq, own.Draining, own.Orphaned}
	}
	return c
}
