package effects

import (
	"encoding/json"
	"slices"
	"strings"

	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
)

// revivedCredentials finds the keys and passwords that a change adds, and that some consumer has had before.
func revivedCredentials(c *Change) (found []effect) {
	var added []string
	owners := map[string]string{} // by hash
	valid, known := map[string]bool{}, map[string]bool{}
	note := func(set map[string]bool, consumer *spec.Consumer) {
		for _, hash := range hashesOf(consumer) {
			set[hash] = true
		}
	}
	for _, change := range c.changes {
		if !strings.HasPrefix(change.Key, plan.ConsumerPrefix) {
			continue
		}
		note(valid, c.Before.ConsumerOf(change.Key, change.Old))
		note(known, c.Before.Static.Consumers[plan.IDOf(change.Key)])
		for _, hash := range hashesOf(c.After.ConsumerOf(change.Key, change.Now)) {
			added = append(added, hash)
			owners[hash] = change.Key
		}
	}
	added = slices.DeleteFunc(added, func(hash string) bool { return valid[hash] })
	if len(added) > 0 && c.Replaced != nil {
		for e := range c.Replaced {
			var earlier spec.Consumer
			if strings.HasPrefix(string(e.Key), plan.ConsumerPrefix) && json.Unmarshal(e.Value, &earlier) == nil {
				note(known, &earlier)
			}
		}
	}
	for _, hash := range added {
		if known[hash] {
			found = append(found, effect{Fault: spec.Fault{Key: owners[hash], Problem: "a key or password that was revoked or replaced works again"}})
		}
	}
	return found
}

// hashesOf returns the keys and the password of a consumer, which may be nil.
func hashesOf(c *spec.Consumer) (hashes []string) {
	if c == nil {
		return nil
	}
	for _, key := range c.Keys {
		hashes = append(hashes, string(key))
	}
	if c.Password != "" {
		hashes = append(hashes, string(c.Password))
	}
	return hashes
}
