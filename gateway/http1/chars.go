package http1

import (
	"encoding/binary"
	"math/bits"
)

// isToken contains the bytes allowed in a token: tchar in RFC 9110 §5.6.2.
var isToken = [256]bool{}

// isTarget contains the bytes allowed in a request target: visible ASCII except "#", because fragments are never
// sent (RFC 9112 §3.2, RFC 3986 §3.5), and the bytes above ASCII, which clients such as curl don't escape.
var isTarget = [256]bool{}

// isHostName contains the bytes allowed in a registered name or an IPv4 address. RFC 3986 §3.2.2 also allows
// escapes and sub-delims, but DNS names don't contain them and servers interpret them differently.
var isHostName = [256]bool{}

func init() {
	const alphanumeric = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"
	for _, c := range []byte("!#$%&'*+-.^_`|~" + alphanumeric) {
		isToken[c] = true
	}
	for _, c := range []byte("-._~" + alphanumeric) {
		isHostName[c] = true
	}
	for c := 0x21; c <= 0xff; c++ {
		isTarget[c] = c != '#' && c != 0x7f
	}
}

// isText reports whether a field value or a reason phrase may contain c: visible bytes, spaces, tabs and
// obs-text (RFC 9110 §5.5).
func isText(c byte) bool { return c >= ' ' && c != 0x7f || c == '\t' }

const (
	ones  = 0x0101010101010101
	highs = 0x8080808080808080
)

// controls returns the high bit of each of eight bytes that is below 0x20 or is 0x7f. Adding 1 to the low seven bits
// maps these bytes to 0 to 0x20, and adding 0x5f then sets the high bit of all others. No sum carries into the next
// byte.
func controls(b []byte) uint64 {
	const lows = ones * 0x7f
	word := binary.LittleEndian.Uint64(b)
	return ^((word&lows+ones)&lows + ones*0x5f | word) & highs
}

// textEnd returns the index of the first byte from i on for which isText is false, or len(b). It processes eight
// bytes at a time.
func textEnd(b []byte, i int) int {
	for ; i+8 <= len(b); i += 8 {
		if marks := controls(b[i : i+8 : i+8]); marks != 0 {
			return textEndSlow(b, i+bits.TrailingZeros64(marks)/8) // the marked byte may be a tab
		}
	}
	if len(b) >= 8 && controls(b[len(b)-8:]) == 0 { // includes all remaining bytes
		return len(b)
	}
	return textEndSlow(b, i)
}

func textEndSlow(b []byte, i int) int {
	for i < len(b) && isText(b[i]) {
		i++
	}
	return i
}

// trim removes optional whitespace (RFC 9110 §5.6.3) from both ends.
func trim(b []byte) []byte {
	for len(b) > 0 && (b[0] == ' ' || b[0] == '\t') {
		b = b[1:]
	}
	for len(b) > 0 && (b[len(b)-1] == ' ' || b[len(b)-1] == '\t') {
		b = b[:len(b)-1]
	}
	return b
}

// nextElement returns the first element of a comma-separated list, without whitespace. more is false if it was
// the last.
func nextElement(list []byte) (element, rest []byte, more bool) {
	for i, c := range list {
		if c == ',' {
			return trim(list[:i]), list[i+1:], true
		}
	}
	return trim(list), nil, false
}
