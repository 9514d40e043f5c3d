package health

import "slices"

// members is a set of members with different addresses. Most groups are small, and a map would take more memory than
// their members. So only large sets have one.
type members struct {
	all     []*Member
	indexes map[string]int // in all, by address; nil while the set is small
}

// smallSet is the size up to which a set is searched linearly.
const smallSet = 16

// index returns the index of an address in s.all, or -1.
func (s *members) index(address string) int {
	if s.indexes == nil {
		return slices.IndexFunc(s.all, func(m *Member) bool { return m.address == address })
	}
	if i, ok := s.indexes[address]; ok {
		return i
	}
	return -1
}

func (s *members) add(m *Member) {
	s.all = append(s.all, m)
	if s.indexes == nil && len(s.all) > smallSet {
		s.indexes = map[string]int{}
	}
	for i := len(s.indexes); s.indexes != nil && i < len(s.all); i++ {
		s.indexes[s.all[i].address] = i
	}
}

func (s *members) remove(address string) {
	i, last := s.index(address), len(s.all)-1
	if i < 0 {
		return
	}
	if s.indexes != nil {
		s.indexes[s.all[last].address] = i
		delete(s.indexes, address)
	}
	s.all[i] = s.all[last]
	s.all = slices.Delete(s.all, last, last+1)
}
