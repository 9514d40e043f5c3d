package pressure

import (
	"math"
	"time"
)

// HasRoomFor reports whether the owner's requests may take further bytes that they can do without, such as for compression.
func (c *Consumer) HasRoomFor(bytes int64) bool {
	if c.IsLarge() || c.Refuses() {
		return false
	}
	if c == nil || !c.guard.isTight() {
		return true
	}
	// This keeps such bytes from getting a small consumer refused.
	return float64(c.bytes.Load()+bytes) <= thresholds[Short].requests*float64(c.guard.room.Load())
}

// ShrinksWindows reports whether the flow-control windows of the owner's responses must give up their growth.
func (c *Consumer) ShrinksWindows() bool { return !c.HasRoomFor(0) }

// MaxGrowth returns by how many bytes the flow-control windows of all responses may have grown together. A window takes no memory
// until its reader stalls, and then all of it at once, so this depends on the free memory at any level.
func (c *Consumer) MaxGrowth() int64 {
	if c == nil {
		return math.MaxInt64
	}
	return c.guard.maxGrowth()
}

// The decisions below are for connections and workers, which serve all consumers.

// MaxGrowth is like Consumer.MaxGrowth for the connections of one server.
func (g *Guard) MaxGrowth() int64 {
	if g.NarrowsWindows() {
		return 0
	}
	return g.maxGrowth()
}

// NarrowsWindows reports whether request bodies get small flow-control windows.
func (g *Guard) NarrowsWindows() bool { return g.isTight() }

// KeepsWorkers reports whether goroutines may wait for further work. See docs/design/http.md#memory-pressure.
func (g *Guard) KeepsWorkers() bool { return !g.isTight() }

// LendsWindows reports whether unread bodies may exceed the window of their connection. That ends last, because uploads to
// healthy backends may share the connection.
func (g *Guard) LendsWindows() bool { return g.Level() < Critical }

// KeepAlive returns how long a connection that becomes idle now may stay open. Refused clients would keep theirs, and closing
// them at once would also hit the busy clients of healthy routes.
func (g *Guard) KeepAlive(usual time.Duration) time.Duration {
	if g.Level() >= Critical {
		return min(usual, time.Second)
	}
	return usual
}

func (g *Guard) isTight() bool { return g.On() && g.tight.Load() }

// maxGrowth divides the free memory between requests and responses.
func (g *Guard) maxGrowth() int64 {
	if !g.On() {
		return math.MaxInt64
	}
	return g.room.Load() / 2
}
