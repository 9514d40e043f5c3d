package spec

import (
	"reflect"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// later is a type with newer parts of each kind.
type later struct {
	Path    string                `json:"path,omitzero"`
	Expect  bool                  `json:"expect,omitzero" since:"1"`
	Wait    *Duration             `json:"wait,omitzero" since:"2"`
	Balance string                `json:"balance,omitzero" enum:"random|nearest" since:"1:nearest"`
	Ask     *bool                 `json:"ask,omitzero" since:"1:false"`
	Allow   []string              `json:"allow,omitzero" enum:"a|b|c" since:"2:b|c"`
	Inner   *laterInner           `json:"inner,omitzero"`
	Named   map[string]laterInner `json:"named,omitzero"`
	List    []laterInner          `json:"list,omitzero"`
}

type laterInner struct {
	Old int `json:"old,omitzero"`
	New int `json:"new,omitzero" since:"1"`
}

func TestNewerParts(t *testing.T) {
	known := planSet{}
	addPlans(known, reflect.TypeFor[later]())
	for _, tt := range []struct {
		value later
		want  []Newer
	}{
		{later{Path: "/expect", Balance: "random", Allow: []string{"a"}, Inner: &laterInner{Old: 1}}, nil},
		{later{Expect: true, Wait: new(Duration)}, []Newer{{Field: "expect", Level: 1}, {Field: "wait", Level: 2}}},
		{later{Ask: new(bool)}, []Newer{{Field: "ask", Value: "false", Level: 1}}},
		{
			later{Balance: "nearest", Allow: []string{"a", "c"}},
			[]Newer{{Field: "allow[1]", Value: "c", Level: 2}, {Field: "balance", Value: "nearest", Level: 1}},
		},
		{
			later{Inner: &laterInner{New: 1}, Named: map[string]laterInner{"b": {New: 1}, "a": {New: 2}}, List: []laterInner{{}, {New: 1}}},
			[]Newer{{Field: "inner.new", Level: 1}, {Field: "list[1].new", Level: 1}, {Field: "named.a.new", Level: 1}, {Field: "named.b.new", Level: 1}},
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

// Each field of level 2 is inside a field or a key of level 1.
func TestNewerPartsInsideNewerParts(t *testing.T) {
	const provider = `{"providers":{"a":{"authority":"https://a","audience":"a","login":{"clientId":"a","userinfo":true}}}}`
	for _, tt := range []struct {
		key, value string
		want       []Newer
	}{
		{"routes/r", `{"path":"/","respond":{},"auth":{"login":true,"tokenQuery":"t"}}`, []Newer{{Field: "auth", Level: 1}, {Field: "auth.tokenQuery", Level: 2}}},
		{"config/auth", provider, []Newer{{Level: 1}, {Field: "providers.a.login.userinfo", Level: 2}}},
		{"config/https", `{"clientCertificates":{"ca":"secret:a","allowPlainHttp":true}}`, []Newer{{Level: 1}, {Field: "clientCertificates.allowPlainHttp", Level: 2}}},
		{"config/acme", `{"hosts":["routes","tenants","announced"],"checkHosts":false}`, []Newer{
			{Level: 1}, {Field: "checkHosts", Level: 3}, {Field: "hosts[1]", Value: "tenants", Level: 3}, {Field: "hosts[2]", Value: "announced", Level: 3},
		}},
		{"config/acme", `{"hosts":[],"listeners":["partners"]}`, []Newer{{Level: 1}, {Field: "listeners", Level: 3}}},
		{"blocks/198.51.100.0/24", `{}`, []Newer{{Level: 4}}},
		{"revocations/a", `{"subject":"ann"}`, []Newer{{Level: 2}}},
	} {
		if diff := cmp.Diff(tt.want, NewerParts("gateway/"+tt.key, []byte(tt.value))); diff != "" {
			t.Errorf("%s (-want +got):\n%s", tt.value, diff)
		}
	}
}

func TestWeakPasswordHashesNeedLevel2(t *testing.T) {
	for cost, want := range map[string]int{"05": 2, "10": 1} {
		parts := NewerParts("gateway/consumers/ann", []byte(`{"password":"$2y$`+cost+`$`+strings.Repeat("x", 53)+`"}`))
		if last := parts[len(parts)-1]; last.Level != want || strings.Contains(last.Value, "xxx") {
			t.Errorf("cost %s: got %v, want level %d without the hash", cost, parts, want)
		}
	}
}

func TestCallersOnAllNodesNeedLevel2(t *testing.T) {
	for _, tt := range []struct {
		key, value string
		want       bool
	}{
		{"gateway/policies/p", `{"limit":1,"scope":"cluster"}`, true},
		{"gateway/policies/p", `{"limit":1,"scope":"cluster","by":"caller"}`, true},
		{"gateway/policies/p", `{"limit":1,"scope":"cluster","by":"header:X-Key"}`, true},
		{"gateway/policies/p", `{"limit":1,"scope":"cluster","by":"route"}`, false},
		{"gateway/policies/p", `{"limit":1,"scope":"cluster","by":"tenant"}`, false},
		{"gateway/policies/p", `{"limit":1,"scope":"cluster","by":"all","burst":1}`, false},
		{"gateway/policies/p", `{"limit":1,"scope":"node","by":"caller"}`, false},
		{"gateway/config/edge", `{"permitLimit":1,"scope":"cluster"}`, true},
		{"gateway/config/edge", `{"permitLimit":1,"scope":"node"}`, false},
	} {
		parts := NewerParts(tt.key, []byte(tt.value))
		if got := len(parts) > 0 && parts[len(parts)-1].Level == 2; got != tt.want {
			t.Errorf("%s: got %v", tt.value, parts)
		}
	}
}
