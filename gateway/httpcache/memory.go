package httpcache

import "sync/atomic"

// smallBody is the size up to which a body costs a slow client no more than the buffers of its connection.
const smallBody = 64 << 10

// reserve reports whether there is memory for further bytes of a body that is being fetched, which then has total
// bytes. Large bodies also make room for those that slow clients keep in memory, so that these can't multiply.
func (c *Cache) reserve(bytes, total int64) bool {
	used := c.filling.Add(bytes)
	if total > smallBody {
		used += c.pinned.Load()
	}
	if used > c.size/4 {
		c.filling.Add(-bytes)
		return false
	}
	return true
}

// users counts the stored entries and the readers of a large body. While it has only readers, it counts in Cache.pinned.
// It is nil for a small body.
type users struct {
	pinned *atomic.Int64
	size   int64
	count  atomic.Int64
}

// The units of users.count.
const (
	oneReader = 1
	oneEntry  = 1 << 32
)

func (c *Cache) newUsers(body []byte) *users {
	if cap(body) <= smallBody {
		return nil
	}
	return &users{pinned: &c.pinned, size: int64(cap(body))}
}

func (u *users) add(n int64) {
	if u == nil {
		return
	}
	isPinned := func(count int64) bool { return 0 < count && count < oneEntry }
	switch now := u.count.Add(n); {
	case isPinned(now) && !isPinned(now-n):
		u.pinned.Add(u.size)
	case !isPinned(now) && isPinned(now-n):
		u.pinned.Add(-u.size)
	}
}
