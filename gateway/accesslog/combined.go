package accesslog

import (
	"bytes"
	"cmp"
	"fmt"
	"strconv"
	"strings"
)

// appendCombined appends a line in the combined format of nginx and Apache.
func appendCombined(line []byte, e *entry) []byte {
	if client := e.Request.Client; client.IsValid() {
		line = client.Unmap().AppendTo(line)
	} else {
		line = append(line, '-')
	}
	line = appendEscaped(append(line, " - "...), cmp.Or(e.Principal, "-"), " []")
	line = e.now.AppendFormat(line, ` [02/Jan/2006:15:04:05 -0700] "`)
	line = appendEscaped(line, cmp.Or(e.Request.Method, "-"), " ")
	if len(e.OriginalTarget) > 0 {
		line = appendTarget(append(line, ' '), e.OriginalTarget)
		line = append(append(line, " HTTP/"...), e.Request.Protocol...)
		if len(e.Request.Protocol) == 1 {
			line = append(line, ".0"...)
		}
	}
	line = strconv.AppendInt(append(line, `" `...), int64(e.status()), 10)
	line = strconv.AppendInt(append(line, ' '), e.BytesOut, 10)
	return append(append(line, e.headers...), '\n')
}

// appendTarget masks the values of the query, and parameters without a name.
func appendTarget(line, target []byte) []byte {
	path, query, more := bytes.Cut(target, []byte("?"))
	line = appendEscaped(line, path, " ")
	for separator := byte('?'); more; separator = '&' {
		var parameter []byte
		parameter, query, more = bytes.Cut(query, []byte("&"))
		name := parameter[:bytes.IndexByte(bytes.TrimRight(parameter, "="), '=')+1] // a final = may pad a token
		line = append(appendEscaped(append(line, separator), name, " "), mask...)
	}
	return line
}

func appendQuoted(line, value []byte) []byte {
	if len(value) == 0 {
		return append(line, ` "-"`...)
	}
	return append(appendEscaped(append(line, ` "`...), value[:min(len(value), maxHeader)], ""), '"')
}

// appendEscaped escapes as nginx does, and also the given separators.
func appendEscaped[T string | []byte](line []byte, text T, separators string) []byte {
	for _, c := range []byte(text) {
		if isPlain[c] && strings.IndexByte(separators, c) < 0 {
			line = append(line, c)
		} else {
			line = fmt.Appendf(line, `\x%02X`, c)
		}
	}
	return line
}
