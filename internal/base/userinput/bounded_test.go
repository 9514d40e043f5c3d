package userinput

import (
	"errors"
	"io"
	"strings"
	"testing"
	"testing/iotest"
)

func TestReadAll(t *testing.T) {
	for text, fits := range map[string]bool{"": true, "abc": true, "abcd": false, "abcdefgh": false} {
		for _, r := range []io.Reader{strings.NewReader(text), iotest.OneByteReader(strings.NewReader(text)), iotest.DataErrReader(strings.NewReader(text))} {
			data, err := ReadAll(r, 3)
			if fits && (err != nil || string(data) != text) || !fits && !errors.As(err, new(*TooLargeError)) {
				t.Errorf("%q from a %T: got %q, %v", text, r, data, err)
			}
		}
	}
}

func TestEndlessFile(t *testing.T) {
	const want = "read /dev/zero: larger than the limit of 1 MiB"
	if _, err := ReadFile("/dev/zero", Credential); err == nil || err.Error() != want {
		t.Errorf("got %v, want %s", err, want)
	}
}

func TestFilesTogether(t *testing.T) {
	all := Configuration{size: ConfigFiles - 2}
	for i, fits := range []bool{true, true, false, false} {
		if _, err := all.ReadAll(strings.NewReader("a")); fits != (err == nil) {
			t.Errorf("file %d: got %v", i, err)
		}
	}
}
