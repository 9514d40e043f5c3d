package kv_test

import (
	"slices"
	"testing"

	"grapevine/kv"
)

func TestOverlay(t *testing.T) {
	write := func(v kv.View, ops ...kv.Op) kv.View {
		commit, _, err := v.Resolve(kv.Txn{Then: ops})
		if err == nil {
			v, err = v.Apply(commit)
		}
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
	content := func(v kv.View) (text string) {
		for e := range v.Under("") {
			text += string(e.Key) + "=" + string(e.Value) + " "
		}
		return text
	}
	first := write(kv.View{}, kv.Put("a", []byte("1")), kv.Put("b", []byte("1")))
	second := write(first, kv.Put("d", []byte("2")))
	overlay := kv.NewOverlay([]kv.Effect{{Entry: kv.Entry{Key: "c", Value: []byte("o")}}, {Entry: kv.Entry{Key: "a"}, Deleted: true}})
	if got := content(first.With(overlay)) + "| " + content(first); got != "b=1 c=o | a=1 b=1 " {
		t.Errorf("got %q", got)
	}
	if first.With(overlay).Is(first) || !first.With(overlay).Is(first.With(overlay)) || !overlay.Has("a") || overlay.Has("b") {
		t.Error("Is or Has is wrong")
	}
	for _, c := range []struct {
		before, after kv.View
		want          []kv.Key
	}{
		{first, first.With(overlay), []kv.Key{"a", "c"}},
		{first.With(overlay), second.With(overlay), []kv.Key{"d"}},
		{first.With(overlay), second, []kv.Key{"a", "c", "d"}},
		{first, write(first.With(overlay), kv.Delete("b")), []kv.Key{"a", "b", "c"}},
	} {
		if got, ok := c.after.ChangedSince(c.before); !ok || !slices.Equal(got, c.want) {
			t.Errorf("from %sto %s: %q, %t; want %q", content(c.before), content(c.after), got, ok, c.want)
		}
	}
}

func TestNilOverlayIsEmpty(t *testing.T) {
	var none *kv.Overlay
	if view := (kv.View{}); none.Has("a") || none.Keys() != nil || !view.With(none).Is(view) {
		t.Error("a nil overlay has an effect")
	}
}
