// Package defaultstest lets tests that don't mention gateway/config/defaults run with the section in GRAPEVINE_DEFAULTS.
package defaultstest

import (
	"maps"
	"os"
	"testing"

	"grapevine/gateway/spec"
)

// AddTo returns a copy of a file with that section, unless it has its own. file may be nil.
func AddTo(t testing.TB, file *spec.File) *spec.File {
	value := os.Getenv("GRAPEVINE_DEFAULTS")
	if value == "" {
		return file
	}
	section, err := spec.Decode(spec.DefaultsKey, []byte(value), spec.FormShorthand)
	if err != nil {
		t.Fatalf("GRAPEVINE_DEFAULTS: %v", err)
	}
	var with spec.File
	if file != nil {
		with = *file
	}
	sections := map[string]spec.Decoded{"defaults": section}
	maps.Copy(sections, with.Config)
	with.Config = sections
	return &with
}
