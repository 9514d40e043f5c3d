package spec

import (
	"fmt"
	"reflect"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// later is a type with newer parts of each kind. Its levels are so high that no release has to change them.
type later struct {
	Path    string                `json:"path,omitzero"`
	Expect  bool                  `json:"expect,omitzero" since:"101"`
	Wait    *Duration             `json:"wait,omitzero" since:"102"`
	Balance string                `json:"balance,omitzero" enum:"random|nearest" since:"101:nearest"`
	Ask     *bool                 `json:"ask,omitzero" since:"101:false"`
	Allow   []string              `json:"allow,omitzero" enum:"a|b|c" since:"102:b|c"`
	Inner   *laterInner           `json:"inner,omitzero"`
	Named   map[string]laterInner `json:"named,omitzero"`
	List    []laterInner          `json:"list,omitzero"`
}

type laterInner struct {
	Old int `json:"old,omitzero"`
	New int `json:"new,omitzero" since:"101"`
}

func TestNewerParts(t *testing.T) {
	known := planSet{}
	addPlans(known, reflect.TypeFor[later]())
	for _, tt := range []struct {
		value later
		want  []Newer
	}{
		{later{Path: "/expect", Balance: "random", Allow: []string{"a"}, Inner: &laterInner{Old: 1}}, nil},
		{later{Expect: true, Wait: new(Duration)}, []Newer{{Field: "expect", Level: 101}, {Field: "wait", Level: 102}}},
		{later{Ask: new(bool)}, []Newer{{Field: "ask", Value: "false", Level: 101}}},
		{
			later{Balance: "nearest", Allow: []string{"a", "c"}},
			[]Newer{{Field: "allow[1]", Value: "c", Level: 102}, {Field: "balance", Value: "nearest", Level: 101}},
		},
		{
			later{Inner: &laterInner{New: 1}, Named: map[string]laterInner{"b": {New: 1}, "a": {New: 2}}, List: []laterInner{{}, {New: 1}}},
			[]Newer{{Field: "inner.new", Level: 101}, {Field: "list[1].new", Level: 101}, {Field: "named.a.new", Level: 101}, {Field: "named.b.new", Level: 101}},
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

func init() { PretendNewer[Provider]("audience", "newer-audience") }

func TestAddedParts(t *testing.T) {
	auth := func(audience string) []byte {
		return fmt.Appendf(nil, `{"providers":{"a":{"authority":"https://issuer.test","audience":%q}}}`, audience)
	}
	older, newer := auth("api"), auth("newer-audience")
	added := []Newer{{Field: "providers.a.audience", Value: "newer-audience", Level: FeatureLevel}}
	for name, tt := range map[string]struct {
		before, value []byte
		want          []Newer
	}{
		"a new key":            {nil, newer, added},
		"a changed key":        {older, newer, added},
		"the key had the part": {newer, newer, nil},
		"the part is removed":  {newer, older, nil},
		"an invalid value":     {nil, []byte(`{"providers":"newer-audience"}`), nil},
	} {
		if got := AddedParts("gateway/config/auth", tt.before, tt.value); !slices.Equal(got, tt.want) {
			t.Errorf("%s: got %+v, want %+v", name, got, tt.want)
		}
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
