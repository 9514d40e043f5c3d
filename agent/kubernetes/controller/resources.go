package controller

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"sync"

	"grapevine/agent/kubernetes/kube"
	"grapevine/agent/kubernetes/kuberoutes"
	"grapevine/internal/base/notify"
)

const maxObjects = 200_000 // of each kind

// usableSecrets leaves out the types that hold nothing for a route. The releases of Helm are most of a cluster's Secrets.
const usableSecrets = "type!=helm.sh/release.v1,type!=kubernetes.io/service-account-token,type!=bootstrap.kubernetes.io/token," +
	"type!=kubernetes.io/dockercfg,type!=kubernetes.io/dockerconfigjson"

// resources is a copy of the objects of all kinds.
type resources struct {
	client   *kube.Client
	kinds    []*kuberoutes.Kind
	versions versions      // set before the first kind is listed
	changed  chan struct{} // has a value if the objects differ from the objects of the last translation, or a kind has failed
	progress chan struct{} // has a value if a kind was listed, or has failed

	mu         sync.Mutex // guards the fields below, and the published lists
	objects    kuberoutes.Objects
	unreadable map[kuberoutes.Ref]string    // objects that are only partly decoded, with the reason
	known      map[*kuberoutes.Kind]bool    // listed, or known to be absent
	failures   map[*kuberoutes.Kind]failure // the key nil stands for the served versions
}

func newResources(client *kube.Client, kinds []*kuberoutes.Kind) *resources {
	return &resources{
		client: client, kinds: kinds, changed: make(chan struct{}, 1), progress: make(chan struct{}, 1),
		objects: kuberoutes.Objects{}, unreadable: map[kuberoutes.Ref]string{}, known: map[*kuberoutes.Kind]bool{}, failures: map[*kuberoutes.Kind]failure{},
	}
}

// start adds the goroutines that keep the copy current to tasks. They end with ctx, or by calling fail.
func (r *resources) start(ctx context.Context, fail func(error), tasks *sync.WaitGroup) {
	begin := func(served versions) {
		r.versions = served
		for _, kind := range r.kinds {
			tasks.Go(func() { fail(r.retry(ctx, kind, func() error { return r.follow(ctx, kind) })) })
		}
	}
	tasks.Go(func() { fail(r.followVersions(ctx, begin)) })
}

// follow keeps a kind current. It returns the first failure.
func (r *resources) follow(ctx context.Context, kind *kuberoutes.Kind) error {
	what := kube.Collection{APIVersion: r.versions[kind].name, Resource: kind.Resource}
	if kind == kuberoutes.Secrets {
		what.FieldSelector = usableSecrets
	}
	err := kube.Follow(ctx, r.client, what, func() kube.Store[json.RawMessage] {
		return &list{resources: r, kind: kind, items: map[kuberoutes.Name]kuberoutes.Object{}, faults: map[kuberoutes.Ref]string{}}
	})
	// Both must agree: discovery may lag, and a 404 may only mean that this version is gone.
	if !r.versions[kind].absent || kube.StatusCode(err) != http.StatusNotFound {
		return err
	}
	(&list{resources: r, kind: kind}).Publish()
	<-ctx.Done()
	return context.Cause(ctx)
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
	var err error
	if v := l.versions[l.kind]; v.unknown { // its fields may mean something else
		err = fmt.Errorf("%s is not supported", v.name)
	} else {
		err = json.Unmarshal(*data, object)
	}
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
	l.change(object, func(name kuberoutes.Name, ref kuberoutes.Ref) {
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
	l.change(&head, func(name kuberoutes.Name, _ kuberoutes.Ref) { delete(l.items, name) })
}

func (l *list) change(o kuberoutes.Object, do func(kuberoutes.Name, kuberoutes.Ref)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	ref := kuberoutes.RefOf(l.kind, o)
	delete(l.faults, ref)
	do(kuberoutes.NameOf(o), ref)
	if l.published {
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
	l.known[l.kind] = true
	delete(l.failures, l.kind)
	notify.Wake(l.changed)
	notify.Wake(l.progress)
}
