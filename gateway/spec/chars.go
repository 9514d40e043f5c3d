package spec

import (
	"bytes"
	"errors"
	"strings"
	"unicode/utf8"

	"grapevine/gateway/internal/syntax"
	"grapevine/internal/base/bom"
)

const (
	lowerCaseAndDigits = "abcdefghijklmnopqrstuvwxyz0123456789"
	lettersAndDigits   = "ABCDEFGHIJKLMNOPQRSTUVWXYZ" + lowerCaseAndDigits
)

var (
	decimalChars   = syntax.NewCharSet("0123456789")
	hexChars       = syntax.NewCharSet("0123456789abcdef")
	idChars        = syntax.NewCharSet(lettersAndDigits + "._-")
	labelChars     = syntax.NewCharSet(lowerCaseAndDigits + "_-")
	parameterChars = syntax.NewCharSet(lettersAndDigits + "_-")
	// unescapedChars are the ASCII characters that need no escape in a JSON string.
	unescapedChars = syntax.NewCharSet(lettersAndDigits + " !#$%&'()*+,-./:;<=>?@[]^_`{|}~")
)

// isID reports whether s matches idPattern.
func isID(s string) bool {
	return s != "" && len(s) <= 63 && idChars.HasAll(s) && strings.Trim(s, "._-") == s
}

// isLabel reports whether s can be a part of a host name in lower case.
func isLabel(s string) bool {
	return s != "" && len(s) <= 63 && labelChars.HasAll(s) && strings.Trim(s, "-") == s
}

func isParameterName(s string) bool {
	return s != "" && len(s) <= 64 && parameterChars.HasAll(s) && s[0] != '-' && !decimalChars[s[0]]
}

// endsInNumber reports whether the last label of a host is a decimal or hexadecimal number.
func endsInNumber(host string) bool {
	last := host[strings.LastIndexByte(host, '.')+1:]
	if digits, isHex := strings.CutPrefix(last, "0x"); isHex {
		return hexChars.HasAll(digits)
	}
	return last != "" && decimalChars.HasAll(last)
}

// StrictJSON removes comments (// and /* */) and a comma after the last entry, which .NET and editors accept in settings. It
// replaces them with spaces, so that everything else keeps its line and column. Valid JSON is returned unchanged.
func StrictJSON(data []byte) []byte { return syntax.StrictJSON(data) }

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
