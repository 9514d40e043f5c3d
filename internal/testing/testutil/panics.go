package testutil

import (
	"os"

	"grapevine/internal/base/panics"
)

// A recovered panic also ends the programs that a test starts. This is not left to TestMain, so that no package can forget it.
func init() {
	if err := os.Setenv(panics.Variable, "1"); err != nil {
		panic(err)
	}
}
