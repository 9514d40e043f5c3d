package command

import (
	"fmt"
	"strings"
)

// IsUnknownParameter reports whether an agent of an earlier release has refused a query parameter. err may be nil.
func IsUnknownParameter(err error, name string) bool {
	return err != nil && strings.Contains(err.Error(), fmt.Sprintf("query parameter %q: is unknown", name))
}
