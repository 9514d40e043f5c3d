package usage

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"grapevine/internal/base/xslices"
)

// For Quotas, Counts.Clock has no meaning, and Counts.Data is a sequence of these blocks:
//
//	block:   period (4 bytes), origin (4 bytes), accounts, a zero byte
//	account: length of the key, key, count of the block's origin, forgiven, announced, number of others, others
//	other:   origin (4 bytes), count
//
// Numbers without a size are unsigned varints.

// mostPeriods limits the periods that are accepted although they are far from this node's time, which may be wrong.
const mostPeriods = 64

func (q *Quotas) beginBlock(data []byte, pc *periodCounts) []byte {
	return appendHead(data, pc.period, q.origin)
}

func appendHead(data []byte, p Period, origin uint32) []byte {
	return binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32(data, uint32(p)), origin)
}

// appendAccount appends an account with n, the count of the block's origin.
func appendAccount(data []byte, a *account, n uint32, others []count) []byte {
	data = append(binary.AppendUvarint(data, uint64(len(a.key))), a.key...)
	for _, n := range [...]int64{int64(n), a.forgiven, a.announced, int64(len(others))} {
		data = binary.AppendUvarint(data, uint64(n))
	}
	return appendCounts(data, others)
}

func (q *Quotas) takeDue(send func([]byte)) {
	for _, pc := range q.allPeriods() {
		if !pc.hasDue.Swap(false) {
			continue
		}
		data := q.beginBlock(nil, pc)
		empty := len(data)
		for i := range pc.shards {
			s := &pc.shards[i]
			s.mu.Lock()
			for _, a := range s.due {
				a.due = false
				a.reported = a.own
				data = appendAccount(data, a, a.own, nil)
			}
			s.due = s.due[:0]
			s.mu.Unlock()
			if len(data) >= fullMessage || (i == quotaShards-1 && len(data) > empty) {
				send(append(data, 0))
				data = q.beginBlock(nil, pc)
			}
		}
	}
}

// extent says which counts appendShard appends.
type extent int

const (
	ownCounts extent = iota
	allCounts
	withUndated // all counts, as if the undated requests were in the right period
)

// appendShard appends the accounts of a shard in all periods.
func (q *Quotas) appendShard(data []byte, shard int, e extent) []byte {
	for _, pc := range q.allPeriods() {
		s := &pc.shards[shard]
		s.mu.Lock()
		if len(s.accounts) > 0 {
			data = q.beginBlock(data, pc)
			for _, a := range s.accounts {
				switch {
				case e == withUndated:
					data = appendAccount(data, a, a.own+s.undated[a], a.others)
				case e == allCounts:
					data = appendAccount(data, a, a.own, a.others)
				case a.own > 0 || a.forgiven > 0:
					data = appendAccount(data, a, a.own, nil)
				}
			}
			data = append(data, 0)
		}
		s.mu.Unlock()
	}
	return data
}

// appendFormer appends the counts of this node's earlier processes as its own. A receiver may ask for no others, and believes
// no others from a read-only edge.
func (q *Quotas) appendFormer(data []byte, shard int) []byte {
	for _, pc := range q.allPeriods() {
		s := &pc.shards[shard]
		s.mu.Lock()
		for _, origin := range q.former {
			from := len(data)
			data = appendHead(data, pc.period, origin)
			empty := len(data)
			for _, a := range s.accounts {
				if i, known := a.indexOf(origin); known {
					data = appendAccount(data, a, a.others[i].n, nil)
				}
			}
			if len(data) == empty {
				data = data[:from]
			} else {
				data = append(data, 0)
			}
		}
		s.mu.Unlock()
	}
	return data
}

// Page responds to the query of another node.
func (q *Quotas) Page(query Query) (p Page, err error) {
	if query.Lacks != "" {
		return Page{Withheld: q.hasUndated() || q.owes(query.Lacks)}, nil
	}
	if query.Consumer != "" {
		return Page{Counts: q.countsOf(query.Consumer, func(*periodCounts, *accountShard, *account) {})}, nil
	}
	if query.From < 0 || query.From >= quotaShards {
		return p, fmt.Errorf("the position %d is not between 0 and %d", query.From, quotaShards-1)
	}
	e := allCounts
	if query.OnlyOwn {
		e = ownCounts
	}
	for p.Next = query.From; p.Next < quotaShards && len(p.Data) < fullMessage; p.Next++ {
		p.Data = q.appendShard(p.Data, p.Next, e)
		p.Data = q.appendFormer(p.Data, p.Next)
	}
	p.Next %= quotaShards
	return p, nil
}

// merge believes a read-only edge only about its own requests, so that it can't reset a caller or suppress an event. After
// an error, the accounts before it are merged.
func (q *Quotas) merge(c Counts) error {
	now := q.Date()
	return readAccounts(c.Data, func(p Period, key []byte, from *account) {
		periods := q.allPeriods()
		accepted := p.isNear(now) || periods[p] != nil || len(periods) < mostPeriods
		if c.ReadOnly {
			*from = account{others: from.others[:1]}
			accepted = p.isNear(now) && from.others[0].origin != q.origin
		}
		if accepted {
			q.mergeAccount(q.periodCountsOf(p), key, from)
		}
	})
}

// readAccounts calls do for each account in data. The first of its others is the count of the block's origin.
func readAccounts(data []byte, do func(p Period, key []byte, a *account)) error {
	r := reader{data: data}
	var a account
	for len(r.data) > 0 {
		p := Period(r.fixed(4))
		origin := uint32(r.fixed(4))
		for key := r.text(maxKey); len(key) > 0; key = r.text(maxKey) {
			a.others = append(a.others[:0], count{origin, uint32(r.number(math.MaxUint32))})
			a.forgiven = int64(r.number(math.MaxInt64 / 2))
			a.announced = int64(r.number(math.MaxInt64))
			for range r.number(mostQuotaOrigins) {
				a.others = append(a.others, count{uint32(r.fixed(4)), uint32(r.number(math.MaxUint32))})
			}
			if !r.failed {
				do(p, key, &a)
			}
		}
	}
	if r.failed {
		return errDamaged
	}
	return nil
}

func (q *Quotas) mergeAccount(pc *periodCounts, key []byte, from *account) {
	s, hash := q.find(pc, key)
	s.mu.Lock()
	defer s.mu.Unlock()
	a := pc.open(s, hash, key, 2*q.mostCallers) // both sides of a partition may have reached the limit
	if a == nil {
		return
	}
	before := *a
	a.forgiven = max(a.forgiven, from.forgiven)
	a.announced = max(a.announced, from.announced)
	for _, c := range from.others {
		if c.origin == q.origin { // from the file, or from another node after the file was restored from a backup
			a.total += int64(max(c.n, a.own) - a.own)
			a.own = max(c.n, a.own)
			a.reported = max(c.n, a.reported)
		} else if c.n > 0 && !a.raise(c) {
			pc.crowded.Store(true)
		}
	}
	if a.total > before.total {
		a.changed = uint32(q.now())
	}
	if a.total > before.total || a.forgiven > before.forgiven || a.announced > before.announced {
		q.markUnsaved()
	}
}

func (a *account) indexOf(origin uint32) (i int, known bool) {
	return slices.BinarySearchFunc(a.others, origin, func(c count, origin uint32) int { return cmp.Compare(c.origin, origin) })
}

// raise sets the count of another origin, unless it is higher already. It returns false if there are too many origins.
func (a *account) raise(c count) bool {
	i, known := a.indexOf(c.origin)
	if !known {
		if len(a.others) == mostQuotaOrigins {
			return false
		}
		if len(a.others) == cap(a.others) { // append would double the memory
			a.others = append(slices.Grow([]count(nil), len(a.others)+1), a.others...)
		}
		a.others = slices.Insert(a.others, i, count{origin: c.origin})
	}
	if c.n > a.others[i].n {
		a.total += int64(c.n - a.others[i].n)
		a.others[i].n = c.n
	}
	return true
}

// reconcileEvery is the pause between two pages of Reconcile.
const reconcileEvery = 10 * time.Second

// Reconcile slowly fetches all counts from one node after another, until ctx is done. It spreads the last report of a node
// that has disappeared, which may have reached only some nodes.
func (q *Quotas) Reconcile(ctx context.Context, link Link) {
	node := ""
	query := Query{}
	for q.pause(ctx, reconcileEvery) {
		if query.From == 0 {
			self, living, _ := link.Nodes()
			others := xslices.Except(living, self)
			if len(others) == 0 {
				continue
			}
			node = others[rand.IntN(len(others))]
		}
		page, err := link.Fetch(ctx, node, query)
		if err == nil {
			err = q.merge(page.Counts)
		}
		if err != nil || page.Next <= query.From {
			page.Next = 0
		}
		query.From = page.Next
	}
}
