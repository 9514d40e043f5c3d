package certs

import (
	"slices"
	"sync"

	"grapevine/internal/base/sortedmap"
)

// hostIndex has the certificates of one layer for each host. If a host has several, such as one for each year, the one
// that expires last comes first. Otherwise they have the order of the layer.
type hostIndex = sortedmap.Map[[]*Certificate]

// reindex returns the index of now, given the index of before. It skips the certificates with which both lists begin and end.
func reindex(old hostIndex, before, now []*Certificate) hostIndex {
	removed, added := before, now
	for len(removed) > 0 && len(added) > 0 && removed[0] == added[0] {
		removed, added = removed[1:], added[1:]
	}
	for len(removed) > 0 && len(added) > 0 && removed[len(removed)-1] == added[len(added)-1] {
		removed, added = removed[:len(removed)-1], added[:len(added)-1]
	}
	changed := map[string][]*Certificate{}
	listOf := func(host string) []*Certificate {
		if list, has := changed[host]; has {
			return list
		}
		return slices.Clone(old.Get(host))
	}
	for _, c := range removed {
		for _, host := range c.Hosts() {
			list := listOf(host)
			at := slices.Index(list, c)
			changed[host] = slices.Delete(list, at, at+1)
		}
	}
	for _, c := range added {
		for _, host := range c.Hosts() {
			changed[host] = append(listOf(host), c)
		}
	}
	positions := sync.OnceValue(func() map[*Certificate]int {
		all := make(map[*Certificate]int, len(now))
		for i, c := range slices.Backward(now) {
			all[c] = i
		}
		return all
	})
	edit := old.Edit()
	for host, list := range changed {
		if len(list) == 0 {
			edit.Del(host)
			continue
		}
		slices.SortFunc(list, func(a, b *Certificate) int {
			if order := b.TLS.Leaf.NotAfter.Compare(a.TLS.Leaf.NotAfter); order != 0 {
				return order
			}
			return positions()[a] - positions()[b]
		})
		edit.Set(host, list)
	}
	return edit.Now()
}
