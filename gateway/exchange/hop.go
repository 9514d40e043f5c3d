package exchange

import "bytes"

// hopByHop are the hop-by-hop fields (RFC 9110 §7.6.1), including non-standard ones that are still in use.
var hopByHop = []string{
	"Connection", "Proxy-Connection", "Keep-Alive", "TE", "Transfer-Encoding",
	"Upgrade", "Trailer", "Proxy-Authenticate", "Proxy-Authorization", "Proxy-Authentication-Info", "HTTP2-Settings",
}

// hopByHopInitials has a bit for the first letter of each hop-by-hop field, indexed by the length of its name. Most other
// names are ruled out by one lookup.
var hopByHopInitials = func() (initials [32]uint32) {
	for _, name := range hopByHop {
		initials[len(name)%32] |= 1 << (name[0] % 32)
	}
	return initials
}()

func mayBeHopByHop(name []byte) bool {
	return len(name) > 0 && hopByHopInitials[len(name)%32]&(1<<(name[0]%32)) != 0
}

// DropHopByHop removes the hop-by-hop fields, including those listed in Connection.
func (f *Fields) DropHopByHop() {
	for i := range *f {
		if mayBeHopByHop((*f)[i].Name) {
			for f.dropNamed() {
			}
			f.DelFunc(isHopByHop)
			return
		}
	}
}

func isHopByHop(name []byte) bool {
	if !mayBeHopByHop(name) {
		return false
	}
	for _, n := range hopByHop {
		if EqualName(name, n) {
			return true
		}
	}
	return false
}

// dropNamed removes one Connection field and the fields that it lists. It returns false if there is none.
func (f *Fields) dropNamed() bool {
	for i := range *f {
		if !EqualName((*f)[i].Name, "Connection") {
			continue
		}
		named := (*f)[i].Value
		*f = append((*f)[:i], (*f)[i+1:]...)
		if !EqualName(named, "keep-alive") { // the usual value, whose field DropHopByHop removes anyway
			f.DelFunc(func(name []byte) bool { return !EqualName(name, "Connection") && ListContains(named, name) })
		}
		return true
	}
	return false
}

// ListContains reports whether a comma-separated list contains name, ignoring ASCII case.
func ListContains[T string | []byte](list []byte, name T) bool {
	for each := range bytes.SplitSeq(list, []byte(",")) {
		if each = bytes.TrimSpace(each); len(each) == len(name) && EqualName(each, string(name)) {
			return true
		}
	}
	return false
}
