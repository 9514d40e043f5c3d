package plan

import (
	"reflect"
	"strings"
	"testing"

	"grapevine/gateway/spec"
)

func TestEverySectionHasARow(t *testing.T) {
	var found []string
	for _, kind := range spec.Describe() {
		for _, key := range kind.Keys {
			if name, isSection := strings.CutPrefix(key, configPrefix); isSection {
				found = append(found, name)
			}
		}
	}
	if len(found) != len(sections) {
		t.Errorf("spec has %d sections, but there are %d rows", len(found), len(sections))
	}
	for _, name := range found {
		decoded, _ := spec.DecodeStored(configPrefix+name, []byte("{}"))
		row := sections[name]
		if row == nil {
			t.Errorf("section %s has no row", name)
		} else if stored := reflect.ValueOf(row).FieldByName("store").Type().In(1); stored != reflect.TypeOf(decoded.Value) {
			t.Errorf("the row of section %s stores a %s, want %T", name, stored, decoded.Value)
		}
	}
}
