package maintenance

import (
	"net/netip"

	"grapevine/gateway/exchange"
)

// This file implements allowReads. For a read (see exchange.Request.IsRead), a window with allowReads doesn't exist. So if windows
// overlap, the stricter one applies.

// withoutAllowedReads returns the windows that lack allowReads, or nil if there are none.
func (ws *Windows) withoutAllowedReads() *Windows {
	strict := &Windows{now: ws.now, byCluster: map[string][]*window{}, ofRoute: ws.ofRoute}
	for _, w := range ws.list {
		if !w.spec.AllowReads {
			strict.index(w)
		}
	}
	if len(strict.list) == 0 {
		return nil
	}
	return strict
}

// ForReads returns the windows that also apply to reads, or nil. ws may be nil.
func (ws *Windows) ForReads() *Windows {
	if ws == nil {
		return nil
	}
	return ws.forReads
}

// For returns the windows that apply to the kind of a request, or nil. ws may be nil.
func (ws *Windows) For(x *exchange.Exchange) *Windows {
	if ws != nil && x.Request.IsRead() {
		return ws.forReads
	}
	return ws
}

// RefusesReads reports whether the maintenance of a cluster keeps even the reads of unknown clients out.
func (m *State) RefusesReads(cluster string) bool {
	ws := m.windows.Load().ForReads()
	return ws != nil && ws.refusing(cluster, netip.Addr{}, m.now()) != nil
}
