package sse_test

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/iotest"

	"grapevine/internal/base/sse"
)

// read returns the events of a stream as "ID NAME DATA", and the error that ended it.
func read(r io.Reader) (all []string, err error) {
	for e, err := range sse.Events(r) {
		if err != nil {
			return all, err
		}
		all = append(all, fmt.Sprintf("%s %s %s", e.ID, e.Name, e.Data))
	}
	return all, nil
}

func TestEvents(t *testing.T) {
	for _, test := range []struct {
		stream string
		want   []string
	}{
		{"", nil},
		{": alive\n\n", []string{"  "}},
		{"id: 1.2\nevent: put\ndata: {}\n\n", []string{"1.2 put {}"}},
		{"event:put\r\ndata:{}\r\n\r\n", []string{" put {}"}},
		{"data: a\ndata:\ndata:  b\n\n", []string{"  a\n\n b"}},
		{"id: 1\nevent: a\ndata: x\n\nevent: b\ndata: y\n\ndata: z\n\n", []string{"1 a x", " b y", "  z"}},
		{"retry: 5\nunknown\ndata: x\n\n", []string{"  x"}},
		{"event: put\ndata: cut short", nil},
		{"event: put\ndata: cut short\n", nil},
	} {
		if got, err := read(strings.NewReader(test.stream)); err != nil || !slices.Equal(got, test.want) {
			t.Errorf("%q\n got %q, %v\nwant %q", test.stream, got, err, test.want)
		}
	}
}

func TestBrokenStreams(t *testing.T) {
	long := strings.Repeat("x", sse.MaxEvent/2)
	for name, stream := range map[string]io.Reader{
		"connection":  io.MultiReader(strings.NewReader("data: a\n\ndata: b\n"), iotest.ErrReader(errors.New("lost"))),
		"long line":   strings.NewReader("data: a\n\ndata: " + long + long + "\n\n"),
		"three lines": strings.NewReader("data: a\n\n" + strings.Repeat("data: "+long+"\n", 3) + "\n"),
	} {
		if got, err := read(stream); err == nil || !slices.Equal(got, []string{"  a"}) {
			t.Errorf("%s: %d events, then %v", name, len(got), err)
		}
	}
}

// The result does not depend on how the stream is split into reads.
func FuzzEvents(f *testing.F) {
	f.Add("id: 1.2\nevent: put\ndata: {}\n\n: alive\n\ndata: a\r\ndata: b\r\n\r\n")
	f.Fuzz(func(t *testing.T, stream string) {
		whole, _ := read(strings.NewReader(stream))
		if bytewise, _ := read(iotest.OneByteReader(strings.NewReader(stream))); !slices.Equal(whole, bytewise) {
			t.Errorf("%q\nat once %q\nbytewise %q", stream, whole, bytewise)
		}
	})
}
