// Package duplicates recognizes equal announcements of one instance at several nodes. See docs/design/services.md#copies.
package duplicates

import (
	"encoding/json"
	"strings"

	"grapevine/gateway/announced/hostlocal"
	"grapevine/gateway/spec"
	"grapevine/kv"
	"grapevine/kv/ephemeral"
)

// The copy with the highest rank is used.
const (
	rankLeaving = iota
	rankPlain
	rankWeightedByOperator
	rankDrainedByOperator
)

// Describe is the function for kv.Store.RankCopies. An instance with a tunnel or a unix socket has no copies, because its
// requests depend on its node.
func Describe(hosts *hostlocal.Locator, e ephemeral.Entry) (subject string, rank int) {
	if !strings.HasPrefix(string(e.Key), "gateway/instances/") {
		return "", 0
	}
	var fields map[string]any // also has the fields of later releases
	if json.Unmarshal(e.Value, &fields) != nil {
		return "", 0
	}
	text, _ := fields["address"].(string)
	address := spec.Address(text)
	if _, isSocket := address.Socket(); isSocket || address == "" {
		return "", 0
	}
	switch {
	case e.Draining && fields["status"] == "draining":
		rank = rankDrainedByOperator
	case e.Draining:
		rank = rankLeaving
	case fields["operatorWeight"] != nil:
		rank = rankWeightedByOperator
	default:
		rank = rankPlain
	}
	for _, name := range []string{"startedAt", "status", "unready", "operatorWeight", "lastResort", "region", "ranks"} {
		delete(fields, name)
	}
	rest, _ := json.Marshal(fields) // decoded JSON can always be encoded
	return hosts.HostOf(address, e.Owner).Qualify(string(rest)), rank
}

// Store has the copies of instances.
type Store interface {
	// Copies returns the copies of an instance that has several, first the one that is used.
	Copies(kv.Key) []ephemeral.Entry
}

// At returns one node's copy of an instance that has several.
func At(store Store, key kv.Key, node kv.OwnerID) (entry kv.Entry, found bool) {
	for _, e := range store.Copies(key) {
		if e.Owner == node {
			return kv.Entry{Key: key, Value: e.Value, Own: &e.Ownership}, true
		}
	}
	return kv.Entry{}, false
}
