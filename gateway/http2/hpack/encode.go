package hpack

import (
	"strconv"

	"grapevine/internal/base/httpsyntax"
)

// Encoding uses no dynamic table. Header blocks can therefore be written in any order, and a connection needs no
// memory for encoding.

// AppendNoTable appends an update that sets the size of the dynamic table to 0. If the receiver announces a
// table of less than 4,096 bytes, the next header block must begin with this update (RFC 7541 §4.2).
func AppendNoTable(dst []byte) []byte { return append(dst, 0x20) }

// AppendStatus appends the pseudo-header field :status.
func AppendStatus(dst []byte, status int) []byte {
	switch status {
	case 200:
		return append(dst, 0x80|8)
	case 204:
		return append(dst, 0x80|9)
	case 206:
		return append(dst, 0x80|10)
	case 304:
		return append(dst, 0x80|11)
	case 400:
		return append(dst, 0x80|12)
	case 404:
		return append(dst, 0x80|13)
	case 500:
		return append(dst, 0x80|14)
	}
	dst = append(dst, 8, 3)
	return strconv.AppendInt(dst, int64(status), 10)
}

// AppendField appends a field. The name is written in lower case.
func AppendField(dst, name, value []byte) []byte {
	if index := nameIndex(name); index > 0 {
		dst = appendInteger(dst, 0, 4, int(index))
	} else {
		dst = appendInteger(append(dst, 0), 0, 7, len(name))
		for _, c := range name {
			dst = append(dst, httpsyntax.Lower(c))
		}
	}
	dst = appendInteger(dst, 0, 7, len(value))
	return append(dst, value...)
}

// appendInteger appends an integer (RFC 7541 §5.1). prefix is the number of low bits in the first byte that
// belong to the integer. first contains the other bits of this byte.
func appendInteger(dst []byte, first byte, prefix uint, value int) []byte {
	most := 1<<prefix - 1
	if value < most {
		return append(dst, first|byte(value))
	}
	dst = append(dst, first|byte(most))
	for value -= most; value >= 0x80; value >>= 7 {
		dst = append(dst, byte(value)|0x80)
	}
	return append(dst, byte(value))
}

// AppendRequest appends the pseudo-header fields of a request.
func AppendRequest(dst []byte, method string, secure bool, authority, path []byte) []byte {
	switch method {
	case "GET":
		dst = append(dst, 0x80|2)
	case "POST":
		dst = append(dst, 0x80|3)
	default:
		dst = append(appendInteger(append(dst, 2), 0, 7, len(method)), method...)
	}
	scheme := byte(6)
	if secure {
		scheme = 7
	}
	dst = append(appendInteger(append(dst, 0x80|scheme, 1), 0, 7, len(authority)), authority...)
	return append(appendInteger(append(dst, 4), 0, 7, len(path)), path...)
}
