package spec

import (
	"bytes"
	"errors"
	"strings"
	"unicode/utf8"

	"grapevine/gateway/spec/syntax"
	"grapevine/internal/base/userinput"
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

// Text returns the content of a text file in UTF-8. It removes a byte order mark and converts UTF-16, as for
// configuration files. Any other encoding, and a NUL character, is an error.
func Text(data []byte) (string, error) {
	data = userinput.AsUTF8(data)
	if !utf8.Valid(data) || bytes.IndexByte(data, 0) >= 0 {
		return "", errNotUTF8
	}
	return string(data), nil
}

var errNotUTF8 = errors.New("is not UTF-8: save the file as UTF-8")
