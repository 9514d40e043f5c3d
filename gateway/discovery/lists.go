package discovery

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"grapevine/internal/base/escape"
	"grapevine/kv"
	"grapevine/kv/ephemeral"
)

// This file stores the lists of discovered instances in ephemeral keys. Each node that stores a list has its own
// copy, and the latest list wins. docs/design/services.md#discovery has the reasons.
//
//	gateway/nodes/discovered/TARGET/NODE              the head of a copy, with the instances if they fit
//	gateway/nodes/discovered/TARGET/NODE/DIGEST/PART  otherwise the instances, in parts
//
// The keys are below gateway/nodes/ because nodes forward only the kinds of ephemeral keys that they know.

const prefix = "gateway/nodes/discovered/"

const (
	maxBytes   = 4 << 20 // of an encoded list
	maxText    = 253     // bytes of an id, a region or a version: the longest name of a pod or a host
	maxProblem = 400     // bytes; JSON can make them six times as many, which must still fit into a head
	maxWeight  = 1_000_000
	maxStamp   = 1 << 60 // leaves room for later stamps
)

// Location is the prefix of the keys of all copies of one service's list.
type Location string

// Locate returns the location for the text that names a source and a service.
func Locate(target string) Location { return Location(prefix + digestOf([]byte(target))) }

// LocationOf returns the location that a key belongs to, or "".
func LocationOf(key kv.Key) Location {
	rest, ok := strings.CutPrefix(string(key), prefix)
	target, _, below := strings.Cut(rest, "/")
	if !ok || !below {
		return ""
	}
	return Location(key[:len(prefix)+len(target)])
}

func digestOf(data []byte) string {
	sum := sha256.Sum256(data)
	return hex.EncodeToString(sum[:16])
}

// ListedInstance is the stored form of a Instance.
type ListedInstance struct {
	ID      string         `json:"id"`
	Address netip.AddrPort `json:"address"`
	// Hostname is the name that was resolved to Address, if any. KeepAddresses finds the last address by it when a lookup fails.
	Hostname string `json:"hostname,omitempty"`
	Scheme   string `json:"scheme,omitempty"`
	Weight   int    `json:"weight"`
	Priority uint16 `json:"priority,omitempty"`
	Region   string `json:"region,omitempty"`
	Version  string `json:"version,omitempty"`
	Status   string `json:"status,omitempty"` // degraded, draining, unhealthy or Refused; "": healthy
}

// Refused is the status of an instance at an address that only an operator may publish.
const Refused = "refused"

var statuses = []string{Healthy: "", Degraded: "degraded", Draining: "draining", Unhealthy: "unhealthy", Refused}

// List is the instances of a service at one time. It is immutable.
type List struct {
	// Stamp orders the lists of a service. It is when the source reported the list, in microseconds since 1970, unless an
	// earlier list has a later stamp.
	Stamp   int64
	Digest  string // of the instances
	encoded []byte
}

// NewList returns a list without a stamp. refused reports whether an address must not get requests. Invalid instances are left
// out, and the list is then returned together with EntryErrors.
func NewList(found []Instance, refused func(netip.AddrPort) bool) (*List, error) {
	if len(found) > MaxInstances {
		return nil, errTooMany
	}
	instances := make([]ListedInstance, 0, len(found))
	var invalid EntryErrors
	for _, f := range found {
		host, _ := netip.ParseAddr(f.Host)       // check rejects the zero address
		id := strings.ReplaceAll(f.ID, "/", ":") // it is one segment of a path in the API
		i := ListedInstance{
			ID: shorten(id, maxText), Address: netip.AddrPortFrom(host.Unmap(), f.Port), Scheme: f.Scheme, Weight: min(f.Weight, maxWeight),
			Priority: f.Priority, Region: shorten(f.Region, maxText), Version: shorten(f.Version, maxText), Status: statuses[f.Status],
			Hostname: shorten(f.Hostname, maxText),
		}
		if refused(i.Address) {
			i.Status = Refused
		}
		if err := i.check(); err != nil {
			invalid.Addf("%v", err)
			continue
		}
		instances = append(instances, i)
	}
	encoded, err := json.Marshal(instances)
	if err != nil {
		return nil, err
	}
	if len(encoded) > maxBytes {
		return nil, fmt.Errorf("the list of %d instances has more than %d bytes", len(instances), maxBytes)
	}
	return &List{Digest: digestOf(encoded), encoded: encoded}, invalid.Err()
}

// shorten returns a text as one printable line of up to most bytes.
func shorten(text string, most int) string {
	text = escape.Line(text)
	return strings.ToValidUTF8(text[:min(len(text), most)], "")
}

var errTooMany = fmt.Errorf("the list has more than %d instances", MaxInstances)

func check(instances []ListedInstance) error {
	if len(instances) > MaxInstances {
		return errTooMany
	}
	for _, i := range instances {
		if err := i.check(); err != nil {
			return err
		}
	}
	return nil
}

func (i ListedInstance) check() error {
	odd := func(text string) bool { return text != shorten(text, maxText) }
	switch {
	case i.ID == "" || odd(i.ID) || odd(i.Region) || odd(i.Version) || i.Weight < 0 || i.Weight > maxWeight || !slices.Contains(statuses, i.Status):
		return fmt.Errorf("instance %.80q has an invalid id, region, version, weight or status", i.ID)
	case !i.Address.IsValid() || i.Address.Port() == 0 || i.Address.Addr().Zone() != "" || odd(i.Hostname) || i.Scheme != "" && i.Scheme != "http" && i.Scheme != "https":
		return fmt.Errorf("instance %.80q has an invalid address", i.ID)
	}
	return nil
}

// Instances decodes the list.
func (l *List) Instances() []ListedInstance {
	instances, _ := l.decode() // NewList and Read return only valid lists
	return instances
}

func (l *List) decode() (instances []ListedInstance, err error) {
	if err := json.Unmarshal(l.encoded, &instances); err != nil {
		return nil, err
	}
	return instances, check(instances)
}

// IsEmpty reports whether the list has no instances. l may be nil.
func (l *List) IsEmpty() bool { return l == nil || string(l.encoded) == "[]" }

// At returns the same instances with another stamp.
func (l *List) At(stamp int64) *List { return &List{stamp, l.Digest, l.encoded} }

// Time returns about when the source reported the list.
func (l *List) Time() time.Time { return time.UnixMicro(l.Stamp) }

// After reports whether l is a later list than other. Either may be nil, which is before all lists.
func (l *List) After(other *List) bool {
	if l == nil || other == nil {
		return l != nil
	}
	return cmp.Or(cmp.Compare(l.Stamp, other.Stamp), cmp.Compare(l.Digest, other.Digest)) > 0
}

// Copy is what one node stores about a service.
type Copy struct {
	Owner    kv.OwnerID
	Orphaned bool   // the node can't be reached
	List     *List  // nil if it has none
	Current  bool   // the node watches the service, and the source has confirmed List
	Found    bool   // the node has itself received instances of the service before
	Problem  string // why its watch fails, see the function ProblemText
	Skipped  string // the entries that its current list lacks or has old addresses for, in the same form
}

// ProblemText returns an error as the text for Copy.Problem.
func ProblemText(err error) string { return shorten(err.Error(), maxProblem) }

// head is a format on the wire.
type head struct {
	Target    string          `json:"target"` // only for people
	Current   bool            `json:"current,omitempty"`
	Found     bool            `json:"found,omitempty"`
	Problem   string          `json:"problem,omitempty"`
	Skipped   string          `json:"skipped,omitempty"` // never together with ProblemText
	Stamp     int64           `json:"stamp,omitempty"`
	Digest    string          `json:"digest,omitempty"`
	Instances json.RawMessage `json:"instances,omitempty"`
}

// Head returns the key of the head of a node's copy.
func (at Location) Head(owner kv.OwnerID) kv.Key { return kv.Key(string(at) + "/" + string(owner)) }

// Entries returns the keys of a copy. They must be written in this order, and before the previous ones are withdrawn.
// Readers then switch from one complete list to the next with the last key.
func (c Copy) Entries(target string) (entries []kv.Entry) {
	key, h := Locate(target).Head(c.Owner), head{Target: shorten(target, maxText), Current: c.Current, Found: c.Found, Problem: c.Problem, Skipped: c.Skipped}
	if c.List != nil {
		h.Stamp, h.Digest = c.List.Stamp, c.List.Digest
	}
	value, _ := json.Marshal(h) // it has only texts, numbers and valid JSON
	switch {
	case c.List == nil:
	case len(value)+len(`,"instances":`)+len(c.List.encoded) <= ephemeral.MaxValueBytes:
		h.Instances = c.List.encoded
		value, _ = json.Marshal(h)
	default:
		for part := range slices.Chunk(c.List.encoded, ephemeral.MaxValueBytes) {
			entries = append(entries, kv.Entry{Key: kv.Key(fmt.Sprintf("%s/%s/%04d", key, h.Digest, len(entries))), Value: part})
		}
	}
	return append(entries, kv.Entry{Key: key, Value: value})
}

// Read returns the complete and valid copies, by owner, and the latest list. That is known, which may be nil, unless a
// copy has a later one.
func (at Location) Read(view kv.View, known *List) (copies []Copy, latest *List) {
	latest = known
	for entry := range view.Under(string(at)) {
		var h head
		if entry.Own == nil || entry.Key != at.Head(entry.Own.Owner) || json.Unmarshal(entry.Value, &h) != nil || h.Stamp > maxStamp {
			continue
		}
		c := Copy{Owner: entry.Own.Owner, Orphaned: entry.Own.Orphaned, Current: h.Current, Found: h.Found, Problem: shorten(h.Problem, maxProblem)}
		c.Skipped = shorten(h.Skipped, maxProblem)
		c.List = h.list(view, entry.Key, latest)
		if c.List == nil && h.Digest != "" {
			continue
		}
		copies = append(copies, c)
		if c.List.After(latest) {
			latest = c.List
		}
	}
	return copies, latest
}

// list returns the list of a head, or nil if it is absent, incomplete or invalid. known may be nil.
func (h head) list(view kv.View, key kv.Key, known *List) *List {
	switch {
	case h.Digest == "":
		return nil
	case known != nil && known.Digest == h.Digest:
		return known.At(h.Stamp)
	}
	l := &List{h.Stamp, h.Digest, h.Instances}
	for part := range view.Under(string(key) + "/" + h.Digest) {
		l.encoded = append(l.encoded, part.Value...)
		if len(l.encoded) > maxBytes {
			return nil
		}
	}
	if digestOf(l.encoded) != h.Digest {
		return nil
	}
	if _, err := l.decode(); err != nil {
		return nil
	}
	return l
}
