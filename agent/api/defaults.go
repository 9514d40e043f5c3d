package api

import (
	"errors"
	"reflect"
	"slices"

	"grapevine/gateway/spec"
	"grapevine/internal/followers"
	"grapevine/kv"
)

var (
	useDefaults  = followers.PartOf[spec.Cluster]("UseDefaults")
	defaultRetry = followers.PartOf[spec.Defaults]("Retry")
)

// checkDefaults adds a notice to a cluster whose circuitBreaker: off the defaults override. It refuses new parts with the
// level of useDefaults while a read-only edge is too old for them. Unlike a follower, such an edge gets values as they are
// stored, and would answer the cluster's requests with 503.
func (a *API) checkDefaults(d *spec.Decoded) error {
	if len(d.BreakersOff) > 0 && a.table().Defaults().HasBreaker() {
		d.Notices = append(d.Notices, d.BreakersOff...)
	}
	old, _ := a.Store.View().Get(kv.Key(d.Key))
	added := spec.AddedParts(d.Key, old.Value, d.JSON)
	added = slices.DeleteFunc(added, func(part spec.Newer) bool { return part.Level != useDefaults.Level })
	if len(added) == 0 || a.Readable == nil {
		return nil
	}
	return a.Readable(d.Key, added...)
}

// checkDefaultRetry refuses a section with retry whose other fields an older read-only edge would miss. Such an edge can't
// read the section, and keeps its last version without retry.
func (a *API) checkDefaultRetry(written spec.Defaults) error {
	if written.Retry == nil || a.Readable == nil {
		return nil
	}
	var stored spec.Defaults
	entry, _ := a.Store.View().Get(spec.DefaultsKey)
	if old, err := spec.DecodeStored(spec.DefaultsKey, entry.Value); err == nil {
		stored = *old.Value.(*spec.Defaults)
	}
	stored.Meta, stored.Retry = written.Meta, written.Retry
	if reflect.DeepEqual(stored, written) {
		return nil
	}
	err := a.Readable(spec.DefaultsKey, defaultRetry)
	if tooOld, ok := errors.AsType[*UpgradeError](err); ok {
		tooOld.Faults[0].Problem += ", or write the section without retry, which an older read-only edge then keeps"
	}
	return err
}
