package syntax

// A starting node checks the ids, hosts and paths of all routes. Regular expressions would be too slow for that.

// charSet is a set of bytes.
type charSet [256]bool

// HasAll reports whether all bytes of s are in the set.
func (c *charSet) HasAll(s string) bool {
	for i := range len(s) {
		if !c[s[i]] {
			return false
		}
	}
	return true
}

func NewCharSet(chars string) *charSet {
	var set charSet
	for i := range len(chars) {
		set[chars[i]] = true
	}
	return &set
}
