package userinput

import (
	"bytes"
	"encoding/json"
	"strings"
)

// A parser needs several hundred bytes for each value, however short. An 8 MB list such as [1,1,1,…] would take gigabytes. So any
// part of a document may have only one value for each bytesPerValue, and spareValues more. Real routes have 10 to 25 bytes for
// each value, and the largest valid key has half as many values as spareValues.
const (
	bytesPerValue = 8
	spareValues   = 250_000
)

// TooDense is the problem of a document for which CountValues returns a line.
const TooDense = "too many short values, which would fill the memory: the limit is 250000, and one more for each 8 bytes; shorten the list or map here, or split the file"

// CountValues estimates how many values a document has, without the memory that parsing them takes. denseLine is the
// line in which they become too many for their bytes, or 0. In JSON, texts are skipped. In other formats their
// punctuation counts, since only a parser can find them.
func CountValues(data []byte) (values, denseLine int) {
	isJSON := json.Valid(data)
	var (
		owed     int    // how many bytes the recent values are short of bytesPerValue each
		open     []byte // the brackets that are open
		quotes   int    // the quotes since the last value
		hasEntry bool   // a comma or brace has counted the entry that the next colon belongs to
		line     int    // the offset at which the current line begins
		latest   = -1   // the offset of the latest value
		before   = byte('\n')
	)
	for i, c := range data {
		begins := false
		switch inText := isJSON && quotes%2 == 1; {
		case inText && before == '\\':
			c = 'x'
		case c == '"', c == '\'' && !isJSON:
			quotes++
			begins = quotes > 4 // a name and its value have four
		case inText:
		case c == ',', c == '[', c == '{':
			begins = true
			if c != ',' {
				open = append(open, c)
			}
			hasEntry = bytes.HasSuffix(open, []byte("{"))
		case c == ']', c == '}':
			begins = len(open) == 0
			open = open[:max(0, len(open)-1)]
		case c == ':' && hasEntry:
			hasEntry = false
		case c == ':', c == '-':
			begins = i+1 == len(data) || data[i+1] <= ' '
		case (c == '\n' || c == '\r') && !isJSON:
			// Each line of bare words can be a token. Long ones are too few to matter.
			begins = latest < line && i-line < bytesPerValue && len(bytes.TrimSpace(data[line:i])) > 0
			line = i + 1
		case strings.IndexByte("#&*!?|>%.", c) >= 0: // these begin a token
			begins = before <= ' ' || strings.IndexByte(",:&*%", before) >= 0
		}
		before = c
		owed = max(0, owed-1)
		if begins {
			values++
			latest = i
			quotes = 0
			owed += bytesPerValue
		}
		if owed > spareValues*bytesPerValue && denseLine == 0 {
			denseLine = 1 + bytes.Count(data[:i], []byte("\n"))
		}
	}
	return values, denseLine
}
