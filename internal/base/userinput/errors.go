package userinput

import (
	"errors"
	"io/fs"
)

// WithoutPath returns the cause of an error about a file, for messages that name the file themselves. It returns other errors
// unchanged.
func WithoutPath(err error) error {
	if about, ok := errors.AsType[*fs.PathError](err); ok {
		return about.Err
	}
	return err
}
