package cluster

import (
	"fmt"
	"slices"

	"grapevine/gateway/followers"
	"grapevine/gateway/spec"
	"grapevine/internal/base/escape"
	"grapevine/internal/base/finding"
	"grapevine/internal/base/xslices"
	"grapevine/kv"
	"grapevine/kv/gossip"
)

// This file finds the keys that rely on this release. A node of the previous release can't read their values, or serves their
// requests without the checks of a protected path. Such a node can't join an upgraded cluster, and an alarm names one that is a member.

// newerValues has the stored keys whose values the previous release can't read, at one revision. It is immutable.
type newerValues struct {
	rev  kv.Rev
	keys []string
}

// newerKeys returns the stored keys whose values the previous release can't read. The caller must not modify them.
func (m *member) newerKeys() []string {
	view := m.store.View()
	if known := m.newer.Load(); known != nil && known.rev == view.Rev() {
		return known.keys // alarms are read often, and the search decodes every route
	}
	found := &newerValues{rev: view.Rev()}
	for entry := range view.Under("gateway") {
		if len(spec.AddedParts(string(entry.Key), nil, entry.Value)) > 0 {
			found.keys = append(found.keys, string(entry.Key))
		}
	}
	m.newer.Store(found)
	return found.keys
}

// reliance returns a clause that names some keys which rely on this release, or "" if there are none.
func (m *member) reliance() string {
	keys := slices.Clone(m.newerKeys())
	if spec.ProtectionLevel > spec.MinLevel && m.n.o.ProtectedRoutes != nil {
		keys = append(keys, m.n.o.ProtectedRoutes()...)
	}
	if len(keys) == 0 {
		return ""
	}
	slices.Sort(keys)
	return fmt.Sprintf("the configuration needs feature level %d for %s", FeatureLevel, escape.CutList(slices.Compact(keys), namedAtMost))
}

// isUpgraded reports whether no node has reported an earlier feature level. Unlike lowestLevel, it ignores a node that has not reported
// one yet, because each join would otherwise let older nodes in for a moment.
func (m *member) isUpgraded() bool { return tooOld(m.n.facts().of, FeatureLevel) == "" }

// relianceAlarm names the gateways of an earlier release, if some keys rely on this one.
func (m *member) relianceAlarm(alarms *finding.Alarms) {
	older := m.olderGateways()
	if len(older) == 0 {
		return
	}
	if reliance := m.reliance(); reliance != "" {
		for _, names := range older {
			alarms.Add(finding.NodeTooOld, "%s, so %s may ignore access rules or lose routes", reliance, names)
		}
	}
}

// olderGateways names the live gateways of an earlier release: the members in one text, and the followers in another. It leaves out
// an empty text.
func (m *member) olderGateways() []string {
	var members []gossip.Member
	for _, other := range m.living() {
		if facts, known := m.factsOf(other); known && facts.Level < FeatureLevel && !other.NoGateway {
			members = append(members, other)
		}
	}
	return xslices.Except([]string{withVersions(members), followers.Below(FeatureLevel, m.allFollowers())}, "")
}
