package openapi

import (
	"encoding/json"
	"fmt"
)

// References, inherited fields and several routes all repeat parts of a document. So a small document can take any amount of
// space in the merged one. These limits are in bytes, see sizeOf.
const (
	maxMerged = 64 << 20 // all services together
	// A service can take minAllowance, and in addition allowanceFactor times the size of its document.
	minAllowance    = 16 << 20
	allowanceFactor = 4
	// entrySize is added for each operation and component. It is about the memory of a small map.
	entrySize = 256
)

func (s *source) allowance() int { return minAllowance + allowanceFactor*s.bytes }

func errTooLarge(limit int) error {
	return fmt.Errorf("the document expands beyond its limit of %d MiB", limit>>20)
}

// sizeOf returns about the size of a value as YAML, the larger format, if it is indented by depth levels.
func sizeOf(v any, depth int) int {
	size := 2*depth + 4
	switch v := v.(type) {
	case string:
		size += len(v)
	case json.Number:
		size += len(v)
	case []any:
		for _, item := range v {
			size += sizeOf(item, depth+1)
		}
	case object:
		for name, field := range v {
			size += len(name) + sizeOf(field, depth+1)
		}
	}
	return size
}

// countValues returns the number of values inside v.
func countValues(v any) (count int) {
	for _, item := range asList(v) {
		count += 1 + countValues(item)
	}
	for _, field := range asObject(v) {
		count += 1 + countValues(field)
	}
	return count
}

// encoded is a finished operation, component or tag as JSON. Maps would take many times as much memory.
type encoded struct {
	json.RawMessage
	usesAuthorization bool // of a security scheme
}
