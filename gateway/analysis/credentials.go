package analysis

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/internal/base/xslices"
)

// revivedCredentials finds the API keys and passwords that a change adds, and that some consumer has had before. That happens if
// a key is revoked by a command, and then deployed again from an old file.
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
			found = append(found, keyEffect(owners[hash], "a key or password that was revoked or replaced works again"))
		}
	}
	return found
}

// issuedLabel is a label of a consumer whose keys come from files (agent config apply --manager). It lists the marks of the
// further keys that the command agent consumers key has issued.
const issuedLabel = "grapevine-issued"

// markOf returns the beginning of a key's hash, which stands for the key in issuedLabel.
func markOf(hash spec.TokenHash) string { return string(hash[:8]) }

// listsKeys reports whether the files that manage a consumer list its keys.
func listsKeys(c *spec.Consumer) bool { return strings.Contains(c.Labels[ListedLabel], "keys") }

// isIssued reports whether a consumer is managed by files, but its key with this hash was issued by a command.
func isIssued(c *spec.Consumer, hash spec.TokenHash) bool {
	return c.Labels[ManagerLabel] != "" && (!listsKeys(c) || strings.Contains(c.Labels[issuedLabel], markOf(hash)))
}

// MarkIssued records that a command has issued the last key of a consumer. It reports whether the next deployment of the
// consumer's files will delete that key, because they list the keys.
func MarkIssued(c *spec.Consumer) bool {
	if !listsKeys(c) {
		return false
	}
	var marks []string
	for i, hash := range c.Keys {
		if i == len(c.Keys)-1 || isIssued(c, hash) {
			marks = append(marks, markOf(hash))
		}
	}
	c.Labels[issuedLabel] = strings.Join(marks, " ")
	return true
}

// endedKeys finds the keys that a command has issued, and that stop working because files replace or delete their consumer. A
// reviewer of the files can't see that, because the files never had these keys.
func endedKeys(c *Change) (found []effect) {
	changes := xslices.Without(c.edits(), func(change plan.Change) bool { return !strings.HasPrefix(change.Key, plan.ConsumerPrefix) })
	valid := map[string]bool{}
	for _, change := range changes {
		for _, hash := range hashesOf(c.After.ConsumerOf(change.Key, change.Now)) {
			valid[hash] = true
		}
	}
	for _, change := range changes {
		was, is := c.Before.ConsumerOf(change.Key, change.Old), c.After.ConsumerOf(change.Key, change.Now)
		// A command that revokes a key keeps the labels, and needs no finding.
		isCommand := is != nil && was != nil && (is.Labels[issuedLabel] != "" || maps.Equal(is.Labels, was.Labels))
		ends := func(hash spec.TokenHash) bool { return isIssued(was, hash) && !valid[string(hash)] }
		if was != nil && !isCommand && slices.ContainsFunc(was.Keys, ends) {
			e := fieldEffect(change.Key, "keys", "", "a key ends that the files have never had, so its client is refused")
			e.remedy = "add its hash to the files, unless that is intended"
			found = append(found, e)
		}
	}
	return found
}

// hashesOf returns the keys and the password of a consumer, which may be nil.
func hashesOf(c *spec.Consumer) (hashes []string) {
	if c == nil {
		return nil
	}
	hashes = xslices.Strings(c.Keys)
	if c.Password != "" {
		hashes = append(hashes, string(c.Password))
	}
	return hashes
}

type consumerChange struct{ was, is *spec.Consumer }

// boundConsumers returns the consumers that exist before and after the change, and may use only some routes. It caches them.
func (s *sampler) boundConsumers() []consumerChange {
	if s.consumers == nil {
		s.consumers = new([]consumerChange)
		before := s.Before.Consumers()
		for name, is := range s.After.Consumers() {
			if before[name] != nil && !is.MayUseAll() {
				*s.consumers = append(*s.consumers, consumerChange{before[name], is})
			}
		}
	}
	return *s.consumers
}

// lockedOut finds the consumers' requests that pass to a route which they may not use, as after a rename.
func lockedOut(c *Change) []effect {
	s := newSampler(c)
	return s.losses(s.checkingRoutes, func(_ sample, from, to *plan.Route) string {
		loses := func(u consumerChange) bool { return u.was.MayUse(from.ID) && !u.is.MayUse(to.ID) }
		if from.Spec.Credentials != nil && to.Spec.Credentials != nil && from.ID != to.ID && slices.ContainsFunc(s.boundConsumers(), loses) {
			return "consumers that list only that route now receive 403"
		}
		return ""
	})
}

// withoutNewRoutes returns the consumer's new version, is, without the ids of routes that the change creates. Access to such a
// route lifts no restriction, because the route didn't exist before. was is the consumer's old version.
func (c *Change) withoutNewRoutes(was, is *spec.Consumer) *spec.Consumer {
	if is.MayUseAll() {
		return is
	}
	kept := *is
	kept.Routes = append(xslices.Without(is.Routes, func(id spec.RoutePattern) bool {
		key := plan.RoutePrefix + string(id)
		return c.Before.Results.Get(key) == nil && c.After.Results.Get(key) != nil
	}), was.Routes...)
	return &kept
}
