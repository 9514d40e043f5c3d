// Package userinput reads what users provide. It reads files and streams up to a limit, so that a huge or endless input
// causes an error before it fills the memory, and it cleans secrets and explains mistyped durations.
// docs/concepts/configuration.md lists the limits.
package userinput

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
)

// Credential is the limit of a file with certificates, a key, a token or a password, in bytes. A bundle of all public
// certificate authorities has about 220 KiB.
const Credential = 1 << 20

// TooLargeError means that an input exceeds its limit.
type TooLargeError struct {
	Limit int64 // bytes
}

func (e *TooLargeError) Error() string { return "larger than the limit of " + Size(e.Limit) }

// Size formats a limit in the largest unit that divides it, such as 64 MiB.
func Size(bytes int64) string {
	units := []string{"bytes", "KiB", "MiB", "GiB"}
	for len(units) > 1 && bytes > 0 && bytes%1024 == 0 {
		bytes, units = bytes/1024, units[1:]
	}
	return fmt.Sprint(bytes, " ", units[0])
}

// Reader returns the first limit bytes of r. If r has more, it then fails with a *TooLargeError, while an io.LimitReader
// would pretend that the input ends.
func Reader(r io.Reader, limit int64) io.Reader { return &reader{r, limit, limit} }

type reader struct {
	from        io.Reader
	limit, left int64
}

func (r *reader) Read(p []byte) (int, error) {
	n, err := r.from.Read(p[:min(int64(len(p)), r.left+1)])
	r.left -= int64(n)
	if r.left < 0 {
		return max(0, n-1), &TooLargeError{r.limit}
	}
	return n, err
}

// ReadAll is io.ReadAll with a limit. A regular file that is too large is not read at all.
func ReadAll(r io.Reader, limit int64) ([]byte, error) {
	if file, ok := r.(*os.File); ok {
		if info, err := file.Stat(); err == nil && info.Mode().IsRegular() && info.Size() > limit {
			return nil, &TooLargeError{limit}
		}
	}
	data, err := io.ReadAll(Reader(r, limit))
	if err != nil {
		return nil, err
	}
	return data, nil
}

// ReadFile is os.ReadFile with a limit, which also applies to pipes and devices. All errors are of type *fs.PathError.
func ReadFile(name string, limit int64) ([]byte, error) {
	file, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	data, err := ReadAll(file, limit)
	if errors.As(err, new(*TooLargeError)) {
		err = &fs.PathError{Op: "read", Path: name, Err: err}
	}
	return data, err
}
