package files

import (
	"errors"
	"os"
)

func stateAt(string, bool) (fileState, error) { return fileState{}, errors.ErrUnsupported }

func isLocal(*os.File) bool { return false }
