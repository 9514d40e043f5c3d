package plan

import (
	"bytes"
	"fmt"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"grapevine/gateway/announced/endpoints"
	"grapevine/gateway/announced/hostlocal"
	"grapevine/gateway/discovery"
	"grapevine/gateway/spec"
	"grapevine/internal/base/xslices"
	"grapevine/kv"
)

// This file reads and decodes the keys of the view. An operator's key is a key under gateway/ that people or tools write to the
// store, as opposed to the keys that nodes maintain themselves, such as announced instances.

// Layers, by descending precedence.
const (
	LayerOperator  = "operator"
	LayerAnnounced = "announced"
	LayerStatic    = "static"
)

// Prefixes of the keys that the gateway reads.
const (
	RoutePrefix   = "gateway/routes/"
	ClusterPrefix = "gateway/clusters/"
	configPrefix  = "gateway/config/"
	ownPrefix     = "gateway/"
)

// Version is a decoded operator's key. It is immutable, and reused while the key's revision and value stay the
// same. Both are compared because a node that moves to another cluster may find another value at the same
// revision.
type Version struct {
	spec.Decoded
	Rev    kv.Rev      // the revision at which the key was last written
	value  []byte      // the stored bytes
	Faults spec.Faults // the faults that decoding has found
}

// read updates p from the view and returns the keys to validate: the keys that changed since previous, and the
// services of changed instances. If the changes are unknown, it reads and returns all keys.
func (p *planner) read(previous *Plan) (stale []string) {
	if p.base == nil {
		stale = p.readAll(previous)
		return append(stale, p.readInstances(p.instanceKeys(), previous)...)
	}
	changed, _ := p.View.ChangedSince(p.base.View)
	var instances []kv.Key
	moved := false // a node's record has changed, so that addresses of instances may belong to another host
	for _, key := range changed {
		switch {
		case isOperatorKey(key):
			p.readKey(key, p.base)
			stale = append(stale, string(key))
			if isMaintenance(string(key)) {
				stale = append(stale, p.inactiveServices(MaintainedCluster(string(key)))...)
			} else if id, isRoute := strings.CutPrefix(string(key), RoutePrefix); isRoute && id != "" { // settings may keep the service's route
				stale = append(stale, p.inactiveServices(id)...)
			}
		case strings.HasPrefix(string(key), ServicePrefix):
			stale = append(stale, InstancePrefix+IDOf(string(key)))
		case IsInstance(key):
			instances = append(instances, key)
		case endpoints.RouteOf(key) != "":
			stale = append(stale, InstancePrefix+endpoints.RouteOf(key))
		case discovery.LocationOf(key) != "":
			stale = append(stale, p.usersOf(string(discovery.LocationOf(key)), ClusterPrefix)...)
		case strings.HasPrefix(string(key), hostlocal.NodePrefix):
			moved = moved || p.hasMoved(key)
		}
	}
	if moved {
		instances = xslices.Distinct(append(instances, p.hostLocalInstances()...))
	}
	return append(stale, p.readInstances(instances, previous)...)
}

// readAll decodes all operators' keys, and returns them. It works in parallel, because decoding takes most of the time for a first
// table. It reuses the unchanged versions of previous, which may be nil.
func (p *planner) readAll(previous *Plan) (keys []string) {
	for entry := range p.View.Under(ownPrefix) {
		if isOperatorKey(entry.Key) {
			keys = append(keys, string(entry.Key))
		}
	}
	read := make([]*Version, len(keys))
	inParallel(len(keys), func(i int) {
		entry, _ := p.View.Get(kv.Key(keys[i]))
		read[i] = decodeAfter(previous, entry)
	})
	for i, key := range keys {
		p.versionEdit.Set(key, read[i])
	}
	return keys
}

func (p *planner) instanceKeys() (keys []kv.Key) {
	for entry := range p.View.Under(InstancePrefix) {
		if IsInstance(entry.Key) {
			keys = append(keys, entry.Key)
		}
	}
	return keys
}

// inParallel calls do with each number from 0 to n-1, on all processors if n is large.
func inParallel(n int, do func(i int)) {
	const batch = 64 // consecutive numbers for one worker, so that their results are close together in memory
	var next atomic.Int64
	var broken atomic.Value
	var workers sync.WaitGroup
	for range min(runtime.GOMAXPROCS(0), 1+n/batch) {
		workers.Go(func() {
			defer func() { // passed on to the caller's goroutine, which recovers from panics
				if cause := recover(); cause != nil {
					broken.Store(fmt.Errorf("%v\n%s", cause, debug.Stack()))
				}
			}()
			for first := int(next.Add(batch)) - batch; first < n; first = int(next.Add(batch)) - batch {
				for i := first; i < min(first+batch, n); i++ {
					do(i)
				}
			}
		})
	}
	workers.Wait()
	if cause := broken.Load(); cause != nil {
		panic(cause)
	}
}

// isOperatorKey reports whether key is an operator's key that the gateway reads.
func isOperatorKey(key kv.Key) bool {
	return strings.HasPrefix(string(key), ownPrefix) && !spec.Ephemeral(string(key)) && !spec.Managed(string(key))
}

// readKey updates the plan's version of a key from the view, or deletes it if the key is gone.
func (p *planner) readKey(key kv.Key, before *Plan) {
	if entry, there := p.View.Get(key); there {
		p.versionEdit.Set(string(key), decodeAfter(before, entry))
	} else {
		p.versionEdit.Del(string(key))
	}
}

// decodeAfter decodes an entry, or returns before's version if it is unchanged. before may be nil.
func decodeAfter(before *Plan, entry kv.Entry) *Version {
	if before != nil {
		if old := before.Versions.Get(string(entry.Key)); old != nil && old.Rev == entry.ModRev && bytes.Equal(old.value, entry.Value) {
			return old
		}
	}
	return Decode(entry.Key, entry.Value, entry.ModRev)
}

// Decode decodes a stored value. Problems with the value are in the version's Faults.
func Decode(key kv.Key, value []byte, rev kv.Rev) *Version {
	d := &Version{Rev: rev, value: value}
	var err error
	d.Decoded, err = spec.DecodeStored(string(key), value)
	if bytes.Equal(d.JSON, value) { // stored values are usually canonical, so one copy is enough
		d.JSON = slices.Clip(value)
	}
	d.Faults = asFaults(string(key), err)
	return d
}

// asFaults returns err as faults of key, or nil if err is nil.
func asFaults(key string, err error) spec.Faults {
	switch err := err.(type) {
	case nil:
		return nil
	case spec.Faults:
		return err
	default:
		return spec.Faults{{Key: key, Problem: err.Error()}}
	}
}

// IDOf returns the last segment of a key.
func IDOf(key string) string { return key[strings.LastIndexByte(key, '/')+1:] }
