package keyscope_test

import (
	"encoding/json"
	"reflect"
	"testing"

	"grapevine/kv/keyscope"
)

func TestCovers(t *testing.T) {
	s := keyscope.Scope{Prefixes: []string{"gateway/routes/shop-*", "app/shop"}}
	for key, want := range map[string]bool{
		"gateway/routes/shop-web": true, "gateway/routes/shop-": true, "gateway/routes/shop-a/b": true, "app/shop": true, "app/shop/a": true,
		"gateway/routes/shop": false, "gateway/routes/shopping": false, "gateway/routes/": false, "app/shop-a": false, "": false,
	} {
		if got := s.Covers(key); got != want {
			t.Errorf("Covers(%q) = %t, want %t", key, got, want)
		}
	}
}

// Earlier releases decode a scope as a list of prefixes, in the records of rollouts and in questions about files.
func TestEarlierReleasesDecodeOnlyWhatTheyUnderstand(t *testing.T) {
	for _, row := range []struct {
		scope      keyscope.Scope
		understood bool
	}{
		{keyscope.Scope{Prefixes: []string{}}, true},
		{keyscope.Scope{Prefixes: []string{"app/"}}, true},
		{keyscope.Scope{Prefixes: []string{"app/", "app-*"}}, false},
		{keyscope.Scope{Prefixes: []string{"app/"}, Hosts: []string{"a.test"}}, false},
		{keyscope.Scope{Prefixes: []string{"app/"}, Paths: []string{"/a"}}, false},
	} {
		data, err := json.Marshal(row.scope)
		if err != nil {
			t.Fatal(err)
		}
		if err := json.Unmarshal(data, new([]string)); (err == nil) != row.understood {
			t.Errorf("%s as a list: %v", data, err)
		}
		var again keyscope.Scope
		if err := json.Unmarshal(data, &again); err != nil || !reflect.DeepEqual(again, row.scope) {
			t.Errorf("%s is read as %+v: %v", data, again, err)
		}
	}
	if json.Unmarshal([]byte(`{"prefixes":["a"],"methods":["GET"]}`), new(keyscope.Scope)) == nil {
		t.Error("an unknown limit is ignored")
	}
}
