//go:build !purego

package fieldline

import (
	"bytes"
	"os"
	"slices"
	"strings"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"

	"grapevine/gateway/exchange"
)

func inName(c byte) bool {
	return 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || '0' <= c && c <= '9' || c == '-'
}

func inValue(c byte) bool { return c >= ' ' && c != 0x7f }

// eachText calls test with each byte at each position of texts up to three registers long.
func eachText(test func(text []byte, c byte)) {
	for size := 1; size <= 50; size++ {
		for at := range size {
			text := []byte(strings.Repeat("aZ9-", 13)[:size])
			for c := range 256 {
				text[at] = byte(c)
				test(text, byte(c))
			}
		}
	}
}

func TestSplitJudgesEachByte(t *testing.T) {
	var lines [2]Line
	check := func(name, value []byte, ordinary bool) {
		b := slices.Grow(slices.Concat([]byte("skip"), name, []byte(":"), value, []byte("\r\n")), 16)
		n := Split(b, 4, lines[:])
		if got := n == 1 && lines[0] == (Line{uint32(4 + len(name)), uint32(len(b) - 2)}); got != ordinary || !got && n > 0 {
			t.Fatalf("%q: got %v", b, lines[:n])
		}
	}
	eachText(func(text []byte, c byte) {
		check([]byte("a"), text, inValue(c))
		if c != ':' {
			check(text, []byte("a"), inName(c))
		}
	})
	check(nil, []byte("a"), false)
	check([]byte("a"), nil, true)
}

func TestCopyJudgesEachByte(t *testing.T) {
	dst := make([]byte, 64)
	check := func(name, value []byte, ordinary bool) {
		n, size := Copy(dst, exchange.Fields{{Name: name, Value: value}}, new(Filter))
		want := string(name) + ": " + string(value) + "\r\n"
		if ordinary && (n != 1 || string(dst[:size]) != want) || !ordinary && n+size != 0 {
			t.Fatalf("%q: got %d fields in %q", want, n, dst[:size])
		}
	}
	eachText(func(text []byte, c byte) {
		check([]byte("a"), text, inValue(c))
		check(text, []byte("a"), inName(c))
	})
	check(nil, []byte("a"), false)
	check([]byte("a"), nil, true)
}

func TestCopyStopsAtFilteredNames(t *testing.T) {
	var fields exchange.Fields
	for _, name := range []string{"Hosts", "Post", "hOST", "Last"} {
		fields.Add(name, []byte("a"))
	}
	dst, skip := make([]byte, 64), NewFilter("Host")
	if n, size := Copy(dst, fields, &skip); n != 2 || string(dst[:size]) != "Hosts: a\r\nPost: a\r\n" {
		t.Errorf("got %d fields in %q", n, dst[:size])
	}
}

// fenced returns a page of memory between two pages that can't be accessed.
func fenced(t *testing.T) []byte {
	size := os.Getpagesize()
	all, err := unix.Mmap(-1, 0, 3*size, unix.PROT_NONE, unix.MAP_ANON|unix.MAP_PRIVATE)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { unix.Munmap(all) })
	page := all[size : 2*size : 2*size]
	if err := unix.Mprotect(page, unix.PROT_READ|unix.PROT_WRITE); err != nil {
		t.Fatal(err)
	}
	return page
}

func TestCopyStaysInsideItsSlices(t *testing.T) {
	from, to := fenced(t), fenced(t)
	copy(from, bytes.Repeat([]byte("a"), len(from)))
	for size := 1; size <= 50; size++ {
		first, last, whole := from[:size], from[len(from)-size:], 2*size+len(": \r\n")
		for room := range 2*whole + 1 {
			for _, dst := range [][]byte{to[:room], to[len(to)-room:]} {
				n, copied := Copy(dst, exchange.Fields{{Name: first, Value: last}, {Name: last, Value: first}}, new(Filter))
				if n != room/whole || copied != n*whole {
					t.Fatalf("lines of %d bytes in %d: got %d fields in %d bytes", whole, room, n, copied)
				}
			}
		}
	}
}

func TestSplitStaysInsideItsSlices(t *testing.T) {
	const line = "A-Name-Of-More-Than-16: and a value of more than 16\r\n"
	text, page := strings.Repeat(line, 3), fenced(t)
	for room := range len(text) + 1 {
		b := page[len(page)-room:]
		copy(b, text)
		for size := range room + 1 {
			var lines [3]Line
			n := Split(b[:size], 0, lines[:2])
			if most := min(size/len(line), 2); n > most || n < most && room >= size+16 || lines[2] != (Line{}) {
				t.Fatalf("%d of %d bytes: got %d of %v", size, room, n, lines)
			}
		}
	}
}

func TestLayoutOfField(t *testing.T) {
	var f exchange.Field
	if got := [...]uintptr{unsafe.Offsetof(f.Name), unsafe.Offsetof(f.Value), unsafe.Sizeof(f)}; got != [...]uintptr{0, 24, 48} {
		t.Errorf("got %v: change the constants in fieldline_amd64.s", got)
	}
}
