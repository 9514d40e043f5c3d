package spec

import (
	"fmt"
	"reflect"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// later is a type with newer parts of each kind.
type later struct {
	Path    string                `json:"path,omitzero"`
	Expect  bool                  `json:"expect,omitzero" since:"11"`
	Wait    *Duration             `json:"wait,omitzero" since:"12"`
	Balance string                `json:"balance,omitzero" enum:"random|nearest" since:"11:nearest"`
	Ask     *bool                 `json:"ask,omitzero" since:"11:false"`
	Allow   []string              `json:"allow,omitzero" enum:"a|b|c" since:"12:b|c"`
	Inner   *laterInner           `json:"inner,omitzero"`
	Named   map[string]laterInner `json:"named,omitzero"`
	List    []laterInner          `json:"list,omitzero"`
}

type laterInner struct {
	Old int `json:"old,omitzero"`
	New int `json:"new,omitzero" since:"11"`
}

func TestNewerParts(t *testing.T) {
	known := planSet{}
	addPlans(known, reflect.TypeFor[later]())
	for _, tt := range []struct {
		value later
		want  []Newer
	}{
		{later{Path: "/expect", Balance: "random", Allow: []string{"a"}, Inner: &laterInner{Old: 1}}, nil},
		{later{Expect: true, Wait: new(Duration)}, []Newer{{Field: "expect", Level: 11}, {Field: "wait", Level: 12}}},
		{later{Ask: new(bool)}, []Newer{{Field: "ask", Value: "false", Level: 11}}},
		{
			later{Balance: "nearest", Allow: []string{"a", "c"}},
			[]Newer{{Field: "allow[1]", Value: "c", Level: 12}, {Field: "balance", Value: "nearest", Level: 11}},
		},
		{
			later{Inner: &laterInner{New: 1}, Named: map[string]laterInner{"b": {New: 1}, "a": {New: 2}}, List: []laterInner{{}, {New: 1}}},
			[]Newer{{Field: "inner.new", Level: 11}, {Field: "list[1].new", Level: 11}, {Field: "named.a.new", Level: 11}, {Field: "named.b.new", Level: 11}},
		},
	} {
		if diff := cmp.Diff(tt.want, known.newer(reflect.ValueOf(tt.value), "", since{})); diff != "" {
			t.Errorf("%+v (-want +got):\n%s", tt.value, diff)
		}
	}
}

// TestNewerWords checks that every newer part contains one of the newerWords, since
// NewerParts looks for them first.
func TestNewerWords(t *testing.T) {
	known := planSet{}
	addPlans(known, reflect.TypeFor[later]())
	got := map[string]bool{}
	for _, word := range known.newerWords() {
		got[string(word)] = true
	}
	want := map[string]bool{`"expect"`: true, `"wait"`: true, `"ask"`: true, `"nearest"`: true, `"b"`: true, `"c"`: true, `"new"`: true}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}

func TestTagOfASupportedLevelPanics(t *testing.T) {
	defer func() {
		if recover() == nil {
			t.Error("the tag of a level that every supported node has was accepted")
		}
	}()
	parseSince(fmt.Sprint(MinLevel))
}
