package tenancy

import (
	"encoding/json"
	"regexp"
	"slices"
	"strings"
	"testing"

	"grapevine/gateway/exchange"
)

func TestFoldAcceptsOnlyIDs(t *testing.T) {
	id := regexp.MustCompile(`^[a-zA-Z0-9]([a-zA-Z0-9._-]{0,61}[a-zA-Z0-9])?$`)
	names := []string{strings.Repeat("a", 63), strings.Repeat("a", 64)}
	for i := range 256 {
		c := string([]byte{byte(i)})
		names = append(names, c, c+"a", "a"+c, "a"+c+"a")
	}
	for _, name := range names {
		want := "?"
		if id.MatchString(name) {
			want = strings.ToLower(name)
		}
		if got := string(fold(nil, name)); got != want {
			t.Errorf("%q: %q, want %q", name, got, want)
		}
	}
}

func TestFormsOfClaims(t *testing.T) {
	for _, tt := range []struct {
		value  any
		tenant string
		listed []string
	}{
		{nil, "", nil},
		{"", "", nil},
		{"Acme", "acme", []string{"Acme"}},
		{"a b", "?", []string{"a", "b"}},
		{json.Number("7"), "7", []string{"7"}},
		{true, "?", nil},
		{[]any{}, "", nil},
		{[]any{"Acme"}, "acme", []string{"Acme"}},
		{[]any{true}, "?", nil},
		{[]any{"a", json.Number("7")}, "?", []string{"a", "7"}},
	} {
		caller := &exchange.Identity{Claims: map[string]any{"tenant": tt.value}}
		if got := string(claimed(nil, caller, "tenant")); got != tt.tenant || !slices.Equal(texts(tt.value), tt.listed) {
			t.Errorf("%#v names %q and lists %q", tt.value, got, texts(tt.value))
		}
	}
}
