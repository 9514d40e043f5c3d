package httpsyntax

import (
	"strconv"
	"testing"
	"unicode"
)

func TestAllBytes(t *testing.T) {
	for i := range 256 {
		c := byte(i)
		lower, digit := c, -1
		if c < 0x80 {
			lower = byte(unicode.ToLower(rune(c)))
		}
		if n, err := strconv.ParseUint(string([]byte{c}), 16, 8); err == nil {
			digit = int(n)
		}
		if Lower(c) != lower || Unhex(c) != digit {
			t.Errorf("%q: got %q and %d, want %q and %d", c, Lower(c), Unhex(c), lower, digit)
		}
	}
}
