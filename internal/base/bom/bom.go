// Package bom decodes text with a byte order mark, which editors and PowerShell on Windows write at the start of a file.
package bom

import (
	"bytes"
	"encoding/binary"
	"unicode/utf16"
)

// Decode returns data without its byte order mark. If the mark is that of UTF-16, it converts the text to UTF-8: invalid
// characters become U+FFFD, and an odd last byte is dropped.
func Decode(data []byte) (text []byte, wasUTF16 bool) {
	var order binary.ByteOrder
	switch {
	case bytes.HasPrefix(data, []byte("\xff\xfe")):
		order = binary.LittleEndian
	case bytes.HasPrefix(data, []byte("\xfe\xff")):
		order = binary.BigEndian
	default:
		return bytes.TrimPrefix(data, []byte("\ufeff")), false
	}
	units := make([]uint16, len(data)/2-1)
	for i := range units {
		units[i] = order.Uint16(data[2+2*i:])
	}
	return []byte(string(utf16.Decode(units))), true
}
