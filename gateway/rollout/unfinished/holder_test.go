package unfinished_test

import (
	"testing"

	"grapevine/gateway/rollout/unfinished"
	"grapevine/kv"
)

const a, b, c kv.Key = "gateway/routes/a", "gateway/routes/b", "gateway/routes/c"

func TestHolder(t *testing.T) {
	store, err := kv.Open(kv.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	running, follower := &unfinished.Holder{History: store}, &unfinished.Holder{}
	record := new(unfinished.Record).Put()
	put := func(key kv.Key, value string) kv.Op { return kv.Put(key, []byte(value)) }
	for _, step := range []struct {
		name string
		ops  []kv.Op
		want string // the values of a, b and c
	}{
		{"before", []kv.Op{put(a, "1"), put(b, "1")}, "11-"},
		{"the first part", []kv.Op{record, put(a, "2"), kv.Delete(b), put(c, "2")}, "11-"},
		{"another write", []kv.Op{put(b, "3")}, "13-"},
		{"a part that replaces it", []kv.Op{record, put(b, "4")}, "13-"},
		{"another deletion", []kv.Op{kv.Delete(a)}, "-3-"},
		{"the last part", []kv.Op{kv.Delete(unfinished.Key), put(a, "5")}, "542"},
	} {
		commit, _, err := store.View().Resolve(kv.Txn{Then: step.ops})
		if err == nil {
			err = store.Merge(commit)
		}
		if err != nil {
			t.Fatal(err)
		}
		for name, h := range map[string]*unfinished.Holder{"running": running, "without a history": follower, "restarted": {History: store}} {
			view := h.View(store.View())
			if got := values(view); got != step.want || unfinished.Read(view) != nil {
				t.Errorf("%s, %s: got %s and the record %v, want %s and none", step.name, name, got, unfinished.Read(view), step.want)
			}
			if !view.Is(h.View(store.View())) {
				t.Errorf("%s, %s: the view changes without a write", step.name, name)
			}
		}
		if !new(unfinished.Holder).View(store.View()).Is(store.View()) {
			t.Errorf("%s: a new holder without a history doesn't serve the stored view", step.name)
		}
	}
}

func values(view kv.View) (all string) {
	for _, key := range []kv.Key{a, b, c} {
		entry, exists := view.Get(key)
		if !exists {
			all += "-"
		}
		all += string(entry.Value)
	}
	return all
}
