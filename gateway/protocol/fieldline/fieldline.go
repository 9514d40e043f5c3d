// Package fieldline finds and copies ordinary HTTP/1.1 field lines, 16 bytes at a time.
//
// A line is ordinary if its name has only letters, digits and hyphens, and its value has no control character, not even
// a tab. The functions never refuse a line. They stop before it, and the caller's own code decides. They may stop before
// an ordinary line too, and on processors other than amd64 they always do.
package fieldline

// Line is the position of a line's colon, and of the CRLF that ends it.
type Line struct{ Colon, End uint32 }

// Filter is a set of names that ignores case. It may contain more names than were added, because it knows only their
// lengths and first letters. Its methods need a name that is not empty.
type Filter [32]uint32

// NewFilter returns a filter that contains the names.
func NewFilter(names ...string) (f Filter) {
	for _, name := range names {
		f[len(name)%32] |= 1 << (name[0] % 32)
	}
	return f
}

// MayContain returns true for each name that was added.
func (f *Filter) MayContain(name []byte) bool { return f[len(name)%32]&(1<<(name[0]%32)) != 0 }
