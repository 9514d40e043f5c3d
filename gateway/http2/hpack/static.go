package hpack

import (
	"golang.org/x/net/http2/hpack"

	"grapevine/internal/base/httpsyntax"
)

// staticSize is the number of entries in the static table (RFC 7541, Appendix A).
const staticSize = 61

// Classifier determines the classes of fields. It also contains the static table, with the class of each field.
// It is immutable.
type Classifier struct {
	classify func(name, value []byte) uint8
	static   [staticSize + 1]Field // index 0 is unused
}

// NewClassifier returns a Classifier for decoders. The class of a field in a table is determined only once, so that
// repeated fields need no further checks. classify must always return the same class for the same field.
func NewClassifier(classify func(name, value []byte) uint8) *Classifier {
	c := &Classifier{classify: classify}
	at := 1
	decoder := hpack.NewDecoder(0, func(f hpack.HeaderField) {
		name, value := []byte(f.Name), []byte(f.Value)
		c.static[at] = Field{Name: name, Value: value, Class: classify(name, value)}
		at++
	})
	for i := byte(1); i <= staticSize; i++ {
		if _, err := decoder.Write([]byte{0x80 | i}); err != nil { // the index of a static field is always valid
			panic(err)
		}
	}
	return c
}

// names is a hash table that maps the names in the static table to their indexes. If the slot for a name is
// taken, the next free slot is used.
var names = func() (table [256]struct {
	name  string
	index uint8
},
) {
	plain := NewClassifier(func(_, _ []byte) uint8 { return 0 })
	for i := 1; i <= staticSize; i++ {
		name := plain.static[i].Name
		if i > 1 && string(name) == string(plain.static[i-1].Name) {
			continue // the first entry with a name is enough
		}
		at := hashName(name)
		for table[at].index != 0 {
			at++
		}
		table[at].name, table[at].index = string(name), uint8(i)
	}
	return table
}()

// hashName returns a hash of a name. It ignores case. The name must not be empty.
func hashName(name []byte) uint8 {
	n := len(name)
	return uint8(n)*11 + (name[0]|0x20)*5 + (name[n-1]|0x20)*3 + (name[n/2]|0x20)*7
}

// nameIndex returns the index of the first entry in the static table with this name, or 0 if there is none. It
// ignores case.
func nameIndex(name []byte) uint8 {
	if len(name) == 0 {
		return 0
	}
	for at := hashName(name); names[at].index != 0; at++ {
		if equalFold(name, names[at].name) {
			return names[at].index
		}
	}
	return 0
}

func equalFold(name []byte, to string) bool {
	if len(name) != len(to) {
		return false
	}
	for i := range name {
		if httpsyntax.Lower(name[i]) != to[i] {
			return false
		}
	}
	return true
}
