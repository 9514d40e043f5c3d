package configcmd

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"grapevine/cli/internal/command"
)

func TestHugeFileIsNotRead(t *testing.T) {
	name := filepath.Join(t.TempDir(), "huge.yaml")
	if err := errors.Join(os.WriteFile(name, nil, 0o600), os.Truncate(name, 3<<30)); err != nil {
		t.Fatal(err)
	}
	_, fileErr := readInputs(new(command.Program), []string{name})
	_, directoryErr := readInputs(new(command.Program), []string{filepath.Dir(name)})
	for _, err := range []error{fileErr, directoryErr} {
		if command.ExitCode(err) != command.ExitInvalid || !strings.Contains(err.Error(), "huge.yaml: larger than the limit of 64 MiB") {
			t.Errorf("got %v", err)
		}
	}
}
