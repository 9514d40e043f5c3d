package action

import (
	"bytes"

	"grapevine/gateway/exchange"
)

// MatchesWeakly reports whether a field such as If-None-Match contains etag. If so, the client already has the
// content (RFC 9110 §13.1.2). The field is a list of tags, or "*", which matches every tag. Weak tags match too. If
// the list has a syntax error, the tags after the error are ignored.
func MatchesWeakly(fields exchange.Fields, name string, etag []byte) bool {
	return matches(fields, name, etag, true)
}

// MatchesTag is like MatchesWeakly for a field such as If-Match, in which weak tags never match (RFC 9110 §13.1.1).
func MatchesTag(fields exchange.Fields, name string, etag []byte) bool {
	return matches(fields, name, etag, false)
}

func matches(fields exchange.Fields, name string, etag []byte, weak bool) bool {
	for line := range fields.Values(name) {
		if list := bytes.Trim(line, " \t"); string(list) == "*" || listsTag(list, etag, weak) {
			return true
		}
	}
	return false
}

// listsTag parses the tags one by one, because a tag may contain a comma.
func listsTag(list, etag []byte, weak bool) bool {
	for {
		list = bytes.TrimLeft(list, " \t,")
		strong := bytes.TrimPrefix(list, []byte("W/"))
		counts := weak || len(strong) == len(list)
		if list = strong; len(list) == 0 || list[0] != '"' {
			return false
		}
		end := bytes.IndexByte(list[1:], '"')
		if end < 0 {
			return false
		}
		if tag := list[:end+2]; counts && bytes.Equal(tag, etag) {
			return true
		}
		if list = bytes.TrimLeft(list[end+2:], " \t"); len(list) > 0 && list[0] != ',' {
			return false
		}
	}
}
