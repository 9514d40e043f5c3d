package http1

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"grapevine/gateway/exchange"
)

// Ordinary lines have their own parser. It must agree with the general one, whatever follows the input in its buffer.
func FuzzOrdinaryLines(f *testing.F) {
	for _, lines := range []string{
		"a:b\r\nEmpty:\r\nSpaces:   \r\nPadded:  a b  \r\nTab:\ta\t\r\nx_y: \xff\r\n",
		"hOST: a\r\nexpect: 100-continue\r\nupgrade: websocket\r\ntrailer: a\r\nconnection: close\r\nkeep-alive: timeout=3\r\n",
		"content-length: 1\r\ntransfer-encoding: chunked\r\n", "Content-Length: a\r\n", "Content_Length: 1\r\n",
		"A : b\r\n", "A: b\n", "A: b\rc\r\n", "A: b\r\n c\r\n", ": b\r\n",
		strings.Repeat("a: b\r\n", MaxFields), strings.Repeat("a: b\r\n", MaxFields+1),
	} {
		f.Add(lines+"\r\n", "")
		f.Add(lines[:len(lines)-1], "\n\r\n")
		f.Add(lines, "Stale: field\r\n\r\n")
	}
	f.Fuzz(func(t *testing.T, lines, stale string) {
		for _, fromClient := range []bool{true, false} {
			b := []byte(lines + stale + strings.Repeat("\r\n", 8))[:len(lines)]
			var got, want Head
			got.reset(fromClient)
			want.reset(fromClient)
			result, wanted := fmt.Sprint(got.parseFields(b, 0)), fmt.Sprint(want.parseLineByLine(b))
			if result != wanted || strings.HasSuffix(result, "<nil>") && !reflect.DeepEqual(got, want) {
				t.Errorf("got %s and %+v, want %s and %+v", result, got, wanted, want)
			}
		}
	})
}

func (h *Head) parseLineByLine(b []byte) (n int, err error) {
	for pos, ended := 0, false; ; {
		if pos, ended, err = h.parseAny(b, pos); ended {
			return pos, err
		}
	}
}

// The buffer has spare capacity, so that the fields are offered to fieldline.Copy.
func TestWriterOmitsItsOwnFields(t *testing.T) {
	var fields exchange.Fields
	for _, name := range []string{"host", "UPGRADE", "Trailer", "Connection", "Cookie", "Content-Length", "Transfer-Encoding", "Hint", "a_b"} {
		fields.Add(name, []byte("1"))
	}
	if got, err := appendFields(make([]byte, 0, 256), fields); string(got) != "Cookie: 1\r\nHint: 1\r\na_b: 1\r\n" || err != nil {
		t.Errorf("got %q, %v", got, err)
	}
}
