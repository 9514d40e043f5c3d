package syntax

import (
	"bytes"
	"encoding/json"
	"strings"
	"unicode/utf8"
)

// StrictJSON removes comments (// and /* */) and a comma after the last entry, which
// .NET and editors accept in settings. It replaces them with spaces, so that everything
// else keeps its line and column. Valid JSON is returned unchanged.
func StrictJSON(data []byte) []byte {
	if json.Valid(data) {
		return data
	}
	var c commentRemover
	for len(data) > 0 {
		data = data[c.next(data):]
	}
	return c.out.Bytes()
}

type commentRemover struct {
	out    bytes.Buffer
	before byte // the last character that is not a space or part of a comment
	comma  int  // offset in out of a comma after a value, if nothing but spaces and comments follows it; 0: none
}

// next handles the string, comment or character at the beginning of data, and returns its length.
func (c *commentRemover) next(data []byte) (length int) {
	switch {
	case data[0] == '"':
		length = textEnd(data)
		c.out.Write(data[:length])
		c.before, c.comma = '"', 0
	case bytes.HasPrefix(data, []byte("//")):
		length = len(data)
		if end := bytes.IndexByte(data, '\n'); end >= 0 {
			length = end
		}
		c.blank(data[:length])
	case bytes.HasPrefix(data, []byte("/*")) && bytes.Contains(data[2:], []byte("*/")):
		length = 2 + bytes.Index(data[2:], []byte("*/")) + 2
		c.blank(data[:length])
	default:
		length = 1
		c.character(data[0])
	}
	return length
}

// textEnd returns the length of the JSON string at the start of data, quotes included.
func textEnd(data []byte) int {
	for i := 1; i < len(data); i++ {
		switch data[i] {
		case '\\':
			i++
		case '"':
			return i + 1
		}
	}
	return len(data)
}

// blank writes a space for each character of a comment, but keeps line breaks.
func (c *commentRemover) blank(comment []byte) {
	for len(comment) > 0 {
		r, size := utf8.DecodeRune(comment)
		if r != '\n' {
			r = ' '
		}
		c.out.WriteRune(r)
		comment = comment[size:]
	}
}

func (c *commentRemover) character(b byte) {
	switch {
	case strings.IndexByte(" \t\r\n", b) >= 0:
		c.out.WriteByte(b)
		return
	case b == ',' && strings.IndexByte("\x00[{,:", c.before) < 0:
		c.comma = c.out.Len()
	case (b == '}' || b == ']') && c.comma > 0:
		c.out.Bytes()[c.comma] = ' '
		c.comma = 0
	default:
		c.comma = 0
	}
	c.before = b
	c.out.WriteByte(b)
}
