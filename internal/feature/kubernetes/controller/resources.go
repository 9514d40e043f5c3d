package controller

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"strings"
	"sync"
	"time"

	"grapevine/internal/base/notify"
	"grapevine/internal/base/sleep"
	"grapevine/internal/feature/kubernetes/kube"
	"grapevine/internal/feature/kubernetes/kuberoutes"
)

const (
	maxObjects = 200_000 // of each kind
	// lookAgain is the interval at which a kind that is not installed is requested.
	lookAgain = 3 * time.Second
)

// resources is a copy of the objects of all kinds.
type resources struct {
	complete chan struct{} // closed when each kind is listed, or known to be absent
	changed  chan struct{} // has a value if the objects differ from those of the last translation

	mu         sync.Mutex // guards the fields below, and the published lists
	objects    kuberoutes.Objects
	unreadable map[kuberoutes.Ref]string // objects that are only partly decoded, with the reason
	known      map[*kuberoutes.Kind]bool
	kinds      int
}

func newResources(kinds int) *resources {
	return &resources{
		complete: make(chan struct{}), changed: make(chan struct{}, 1), kinds: kinds,
		objects: kuberoutes.Objects{}, unreadable: map[kuberoutes.Ref]string{}, known: map[*kuberoutes.Kind]bool{},
	}
}

// follow keeps a kind current. It returns the first failure.
func (r *resources) follow(ctx context.Context, client *kube.Client, kind *kuberoutes.Kind) error {
	// Every API server has the other kinds, so for them 404 comes from something else, such as a proxy.
	custom := strings.HasPrefix(kind.APIVersion, "gateway.networking.k8s.io/")
	for absent := false; ; {
		var last *list
		err := kube.Follow(ctx, client, kube.Collection{APIVersion: kind.APIVersion, Resource: kind.Resource}, func() kube.Store[json.RawMessage] {
			last = &list{resources: r, kind: kind, items: map[kuberoutes.Name]kuberoutes.Object{}, faults: map[kuberoutes.Ref]string{}}
			return last
		})
		if !custom || kube.StatusCode(err) != http.StatusNotFound {
			return err
		}
		if last.published { // only a list can tell that the kind is gone
			absent = false
		} else if !absent {
			absent = true
			(&list{resources: r, kind: kind}).Publish()
		}
		if !sleep.For(ctx, lookAgain) {
			return context.Cause(ctx)
		}
	}
}

// list has the objects of one kind. It implements kube.Store.
type list struct {
	*resources
	kind      *kuberoutes.Kind
	items     map[kuberoutes.Name]kuberoutes.Object // nil: the kind is absent
	faults    map[kuberoutes.Ref]string             // once it is published, the map unreadable
	published bool
}

func (l *list) Put(data *json.RawMessage) error {
	object := l.kind.New()
	err := json.Unmarshal(*data, object)
	if err != nil { // decoding may have ended before the metadata
		var head kuberoutes.Head
		if json.Unmarshal(*data, &head) != nil {
			return fmt.Errorf("a %s has invalid metadata", l.kind.Name)
		}
		*object.Meta() = head.Metadata
	}
	meta := object.Meta()
	// It repeats the object, and for a Secret also the data that is not kept.
	if delete(meta.Annotations, "kubectl.kubernetes.io/last-applied-configuration"); len(meta.Annotations) == 0 || l.kind == kuberoutes.Secrets || l.kind == kuberoutes.ConfigMaps {
		meta.Annotations = nil
	}
	l.change(meta, func(name kuberoutes.Name, ref kuberoutes.Ref) {
		l.items[name] = object
		if err != nil {
			l.faults[ref] = shorten("the resource can't be read: "+err.Error(), maxReason)
		}
	})
	if len(l.items) > maxObjects {
		return fmt.Errorf("there are more than %d", maxObjects)
	}
	return nil
}

func (l *list) Delete(data *json.RawMessage) {
	var head kuberoutes.Head
	_ = json.Unmarshal(*data, &head) // Put has read the same metadata
	l.change(&head.Metadata, func(name kuberoutes.Name, _ kuberoutes.Ref) { delete(l.items, name) })
}

func (l *list) change(meta *kuberoutes.Metadata, do func(kuberoutes.Name, kuberoutes.Ref)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	ref := kuberoutes.Ref{Kind: l.kind.Name, Namespace: meta.Namespace, Name: meta.Name}
	delete(l.faults, ref)
	if do(kuberoutes.Name{Namespace: meta.Namespace, Name: meta.Name}, ref); l.published {
		notify.Wake(l.changed)
	}
}

func (l *list) Publish() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.objects[l.kind] = l.items
	if l.items == nil {
		delete(l.objects, l.kind)
	}
	maps.DeleteFunc(l.unreadable, func(ref kuberoutes.Ref, _ string) bool { return ref.Kind == l.kind.Name })
	maps.Copy(l.unreadable, l.faults)
	l.faults, l.published = l.unreadable, true
	if !l.known[l.kind] {
		l.known[l.kind] = true
		if len(l.known) == l.kinds {
			close(l.complete)
		}
	}
	notify.Wake(l.changed)
}
