package plan

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// unsupported is the problem of a setting that this version reads but does not support. It is refused, never ignored.
const unsupported = "this version does not support it yet"

// Unbuilt lists in Markdown what this version refuses.
func Unbuilt() []string {
	return []string{fmt.Sprintf(
		"every key under `gateway/` except `routes/`, `clusters/`, `consumers/`, `tenants/`, `maintenance`, `policies/`, `listeners/`, `certs/`, `secrets/`, and these sections of `gateway/config/`:\n  `%s`",
		strings.Join(slices.Sorted(maps.Keys(sections)), "`, `"))}
}
