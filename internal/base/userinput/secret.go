package userinput

import (
	"bytes"
	"regexp"
	"unicode/utf8"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// This file removes from a secret what editors and shells add to a text file.

// wideASCII matches what Windows PowerShell writes with ">". The two bytes of the byte order mark are not UTF-8, so the
// store has replaced each with U+FFFD, which is also how regexp reads them. The store may have removed the last "\n".
var wideASCII = regexp.MustCompile(`^\x{FFFD}{2}(\x00?(?:[\t\n\r -~]\x00)+[\t\n\r -~]?)$`)

// SecretText returns a secret without a byte order mark, and without blanks and line ends before and after it. It converts ASCII
// that was saved as UTF-16. Other data that is not UTF-8 is returned whole.
func SecretText(data []byte) string {
	if text := wideASCII.FindSubmatch(data); text != nil {
		data = bytes.ReplaceAll(text[1], []byte{0}, nil)
	}
	if !utf8.Valid(data) {
		return string(data)
	}
	return string(bytes.TrimSpace(AsUTF8(data)))
}

// AsUTF8 removes a byte order mark, and converts the text after it from UTF-16 if the mark says so. Invalid characters of UTF-16
// become U+FFFD. Data without a mark is returned unchanged.
func AsUTF8(data []byte) []byte {
	text, _, _ := transform.Bytes(unicode.BOMOverride(transform.Nop), data) // these decoders never fail
	return text
}
