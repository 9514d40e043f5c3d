package exchange

import (
	"iter"
	"slices"
	"unsafe"

	"grapevine/internal/base/httpsyntax"
)

// Field is one header line. The maker of the Exchange owns the memory of Name and Value.
type Field struct{ Name, Value []byte }

// Fields are header lines in the order in which they are sent. Names are case-insensitive (RFC 9110 §5.1).
type Fields []Field

// Get returns the first value of name, or nil if there is no such field. The value of an empty field is not nil.
func (f Fields) Get(name string) []byte {
	for i := range f {
		if EqualName(f[i].Name, name) {
			return f[i].Value[:len(f[i].Value):len(f[i].Value)]
		}
	}
	return nil
}

// Has reports whether there is a field called name.
func (f Fields) Has(name string) bool {
	for i := range f {
		if EqualName(f[i].Name, name) {
			return true
		}
	}
	return false
}

// Values yields each value of name in order.
func (f Fields) Values(name string) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for i := range f {
			if EqualName(f[i].Name, name) && !yield(f[i].Value) {
				return
			}
		}
	}
}

// Add appends a line. It shares the memory of name, so the bytes of a Name must never be modified.
func (f *Fields) Add(name string, value []byte) {
	f.Append(unsafe.Slice(unsafe.StringData(name), len(name)), value)
}

// Append is like Add for a name in a slice.
func (f *Fields) Append(name, value []byte) {
	*f = append(*f, Field{}) // a literal with fields would be built on the stack and copied
	last := &(*f)[len(*f)-1]
	last.Name, last.Value = name, value
}

// Set replaces all lines called name by one, at the position of the first.
func (f *Fields) Set(name string, value []byte) {
	for i := range *f {
		if EqualName((*f)[i].Name, name) {
			(*f)[i].Value = value
			f.drop(i+1, func(n []byte) bool { return EqualName(n, name) })
			return
		}
	}
	f.Add(name, value)
}

// AddVary adds a name to the Vary field, unless the field already contains the name or "*".
func (f *Fields) AddVary(name string) {
	for value := range f.Values("Vary") {
		if ListContains(value, "*") || ListContains(value, name) {
			return
		}
	}
	f.Add("Vary", unsafe.Slice(unsafe.StringData(name), len(name)))
}

// Del removes every line called name.
func (f *Fields) Del(name string) {
	if f.Has(name) {
		f.drop(0, func(n []byte) bool { return EqualName(n, name) })
	}
}

// DelFunc removes every line whose name del accepts.
func (f *Fields) DelFunc(del func(name []byte) bool) { f.drop(0, del) }

// drop removes matching lines, beginning at index from, and keeps the order of the others. Usually none match,
// and then nothing is written.
func (f *Fields) drop(from int, del func(name []byte) bool) {
	for from < len(*f) && !del((*f)[from].Name) {
		from++
	}
	if from == len(*f) {
		return
	}
	kept := (*f)[:from]
	for _, field := range (*f)[from+1:] {
		if !del(field.Name) {
			kept = append(kept, field)
		}
	}
	*f = kept
}

// EqualName reports whether two field names are equal, ignoring ASCII case.
func EqualName(name []byte, to string) bool {
	if len(name) != len(to) {
		return false
	}
	for i := range name {
		if lowerCase[name[i]] != lowerCase[to[i]] {
			return false
		}
	}
	return true
}

// SameField is like EqualName, but treats "_" and "-" as equal, as some servers do (CGI, RFC 3875 §4.1.18).
func SameField(name []byte, to string) bool {
	if len(name) != len(to) {
		return false
	}
	for i := range name {
		if c, d := lowerCase[name[i]], lowerCase[to[i]]; c != d && !(separates(c) && separates(d)) {
			return false
		}
	}
	return true
}

func separates(c byte) bool { return c == '-' || c == '_' }

// lowerCase contains the results of lower. A lookup needs no branch, and less code where it is inlined.
var lowerCase = func() (table [256]byte) {
	for c := range table {
		table[c] = httpsyntax.Lower(byte(c))
	}
	return table
}()

// Joined returns the value of a field, or nil if it is missing. Several lines are joined as in RFC 9110 §5.3.
func (f Fields) Joined(name string) (value []byte) {
	for line := range f.Values(name) {
		if value != nil {
			line = slices.Concat(value, []byte(", "), line)
		}
		value = line
	}
	return value
}
