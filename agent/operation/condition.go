package operation

import (
	"net/http"
	"slices"
	"strings"

	"grapevine/kv"
)

// This file implements conditional requests. The ETag of a key is the revision of its last change. For example, a PUT with If-Match:
// "1.1842" succeeds only if the key was last changed in that revision, and If-None-Match: * only if the key doesn't exist.

// Preconditions holds the parsed headers If-Match and If-None-Match (RFC 9110 §13.1).
type Preconditions struct {
	match, noneMatch *validators // nil if the header is absent
}

// validators holds the ETags of one header. ETags that can never match a revision are left out.
type validators struct {
	any  bool // the header is *, which matches every existing key
	revs []kv.Rev
}

// PreconditionsOf parses the headers. A revision that is given without an epoch belongs to epoch.
func PreconditionsOf(h http.Header, epoch uint32) (p Preconditions, err error) {
	// If-Match uses the strong comparison: a weak ETag never matches (§13.1.1).
	if p.match, err = validatorsOf(h, "If-Match", false, epoch); err == nil {
		p.noneMatch, err = validatorsOf(h, "If-None-Match", true, epoch)
	}
	return p, err
}

// validatorsOf parses the header with a name, and returns nil if it is absent. weak says whether weak ETags (W/"…") can match.
func validatorsOf(h http.Header, name string, weak bool, epoch uint32) (*validators, error) {
	lines := h.Values(name)
	if len(lines) == 0 {
		return nil, nil
	}
	text := strings.Join(lines, ",")
	if strings.TrimSpace(text) == "*" {
		return &validators{any: true}, nil
	}
	v := &validators{}
	for tag := range strings.SplitSeq(text, ",") { // the ETags of this API contain no comma
		if tag = strings.TrimSpace(tag); tag == "" {
			continue
		}
		opaque, isWeak := strings.CutPrefix(tag, "W/")
		quoted := len(opaque) > 1 && opaque[0] == '"' && opaque[len(opaque)-1] == '"'
		rev, err := kv.ParseRev(strings.Trim(opaque, `"`), epoch)
		switch {
		case err != nil && !quoted:
			return nil, CodeBadRequest.Errorf(`%s %s: want * or ETags, such as "1.1842"`, name, tag)
		case err == nil && (weak || !isWeak):
			v.revs = append(v.revs, rev)
		}
	}
	return v, nil
}

// HasIfMatch reports whether the request has the header If-Match.
func (p Preconditions) HasIfMatch() bool { return p.match != nil }

// HasIfNoneMatch reports whether the request has the header If-None-Match.
func (p Preconditions) HasIfNoneMatch() bool { return p.noneMatch != nil }

// RequiresAbsence reports whether the request has If-None-Match: *.
func (p Preconditions) RequiresAbsence() bool { return p.noneMatch != nil && p.noneMatch.any }

// has reports whether the validators match an existing entry.
func (v *validators) has(entry kv.Entry) bool { return v.any || slices.Contains(v.revs, entry.ModRev) }

// Holds reports whether the preconditions allow a change of an existing entry.
func (p Preconditions) Holds(entry kv.Entry) bool {
	return (p.match == nil || p.match.has(entry)) && (p.noneMatch == nil || !p.noneMatch.has(entry))
}

// Read evaluates the preconditions of a GET for an existing entry (§13.2.2). It returns 304 or 412 if the
// answer is to be that status without the value, and 0 if the value is to be sent.
func (p Preconditions) Read(entry kv.Entry) (status int) {
	switch {
	case p.match != nil && !p.match.has(entry):
		return http.StatusPreconditionFailed
	case p.noneMatch != nil && p.noneMatch.has(entry):
		return http.StatusNotModified
	}
	return 0
}

// Alternatives converts the preconditions of a write to key into lists of compares. The preconditions hold if
// all compares of any one list hold. If it returns no list, they do not hold.
func (p Preconditions) Alternatives(key kv.Key) (lists [][]kv.Compare) {
	excluded := p.noneMatch.excluded(key)
	switch {
	case p.match == nil:
		return [][]kv.Compare{excluded}
	case p.match.any:
		return [][]kv.Compare{append(excluded, kv.Compare{Key: key, Target: kv.TargetAbsent, Op: kv.NotEqual})}
	}
	for _, rev := range p.match.revs {
		lists = append(lists, append(slices.Clone(excluded), kv.IfModRev(key, rev)))
	}
	return lists
}

// excluded returns compares that hold if key matches none of the validators.
func (v *validators) excluded(key kv.Key) (compares []kv.Compare) {
	switch {
	case v == nil:
	case v.any:
		compares = append(compares, kv.IfAbsent(key))
	default:
		for _, rev := range v.revs {
			compares = append(compares, kv.Compare{Key: key, Target: kv.TargetModRev, Op: kv.NotEqual, Rev: rev})
		}
	}
	return compares
}

// ETag returns the ETag of a key that was last changed in a revision.
func ETag(rev kv.Rev) string { return `"` + rev.String() + `"` }

// Conflict returns the failure for a condition that does not hold, with the key's current revision.
func Conflict(view kv.View, key kv.Key) error {
	entry, ok := view.Get(key)
	if !ok {
		return CodeConflict.Errorf("key %q: does not exist, so the condition does not hold", key).About(string(key))
	}
	f := CodeConflict.Errorf("key %q: is at revision %s, so the condition does not hold", key, entry.ModRev).About(string(key))
	f.Rev = entry.ModRev.String()
	return f
}
