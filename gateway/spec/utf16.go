package spec

import (
	"bytes"
	"errors"
	"unicode/utf8"

	"grapevine/internal/base/bom"
)

// asUTF8 returns the text in UTF-8, without a byte order mark. It converts UTF-16 if
// the text has a byte order mark.
func asUTF8(data []byte) ([]byte, error) {
	text, wasUTF16 := bom.Decode(data)
	switch {
	case wasUTF16 && len(data)%2 != 0:
		return nil, errors.New("is incomplete UTF-16: save it as UTF-8")
	case wasUTF16 && bytes.ContainsRune(text, utf8.RuneError):
		return nil, errors.New("is not valid UTF-16: save it as UTF-8")
	case len(data) > 1 && (data[0] == 0) != (data[1] == 0): // in UTF-16, every second byte of English text is 0
		return nil, errors.New("is UTF-16 without a byte order mark: save it as UTF-8")
	}
	return text, nil
}

// Text returns the content of a text file in UTF-8. It removes a byte order mark and converts UTF-16, as for
// configuration files. Any other encoding is an error.
func Text(data []byte) (string, error) {
	data, err := asUTF8(data)
	if err == nil && !utf8.Valid(data) {
		err = errNotUTF8
	}
	return string(data), err
}

var errNotUTF8 = errors.New("is not UTF-8: save the file as UTF-8")
