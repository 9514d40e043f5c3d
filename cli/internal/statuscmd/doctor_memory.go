package statuscmd

import (
	"fmt"
	"strconv"
)

// Bytes of memory, rounded from the idle WebSocket with TLS and the routes in docs/performance.md.
const (
	emptyNode     = 100 << 20
	perRoute      = 5 << 10
	perConnection = 64 << 10
)

// connections estimates how many busy connections the node's memory can hold. They may use half of what is free, because
// the garbage collector needs the rest.
func (e *examination) connections() int64 {
	n := max(0, int64(e.status.MemoryBytes)-emptyNode-int64(e.status.Table.Routes)*perRoute) / 2 / perConnection
	return n - n%100
}

// capacity returns a sentence about the estimate, or "" if the memory is unknown.
func (e *examination) capacity() string {
	if e.status.MemoryBytes == 0 || e.status.Table.Rev == "" {
		return ""
	}
	return fmt.Sprintf("the node's %d MiB of memory hold about %d WebSockets or requests in flight", e.status.MemoryBytes>>20, e.connections())
}

// checkMemory reports ceilings that the memory runs out before.
func (e *examination) checkMemory() {
	for _, l := range e.limits.Limits {
		isCeiling := l.Field == "maxLongLived" || l.Field == "globalConcurrencyLimit" || l.Field == "maxConnections"
		if n, err := strconv.ParseInt(l.Value, 10, 64); err == nil && isCeiling && l.Key == "gateway/config/edge" && n > e.connections() && e.capacity() != "" {
			e.add(levelAdvice, fmt.Sprintf("lower %s in %s, or give the node more memory", l.Field, l.Key), "%s is %d, but %s", l.Field, n, e.capacity())
		}
	}
}
