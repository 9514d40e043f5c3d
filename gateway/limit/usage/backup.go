package usage

import "context"

// Backup returns all counts, in parts that each fit into a Report. It dates the undated requests first.
func (q *Quotas) Backup() (parts [][]byte) {
	q.date()
	var data []byte
	for shard := range quotaShards {
		data = q.appendShard(data, shard, allCounts)
		if len(data) >= fullMessage || (shard == quotaShards-1 && len(data) > 0) {
			parts = append(parts, data)
			data = nil
		}
	}
	return parts
}

// Copy merges all that another node knows. readOnly means that only its own counts were believed.
func (q *Quotas) Copy(ctx context.Context, link Link, node string) (readOnly bool, _ error) {
	return q.fetchTable(ctx, link, node, Query{})
}

// WouldGrow reports whether a part of a backup has requests or resets that q lacks.
func (q *Quotas) WouldGrow(part []byte) (grows bool, _ error) {
	now := q.Date()
	err := readAccounts(part, func(p Period, key []byte, from *account) {
		isKept := p >= PeriodAt(now, p.IsMonth()).Previous()
		grows = grows || (isKept && q.isBelow(p, key, from))
	})
	return grows, err
}

func (q *Quotas) isBelow(p Period, key []byte, from *account) bool {
	a := new(account)
	if pc := q.allPeriods()[p]; pc != nil {
		s, hash := q.find(pc, key)
		s.mu.Lock()
		defer s.mu.Unlock()
		if known := s.accounts[hash]; known != nil {
			a = known
		}
	}
	for _, c := range from.others {
		var n uint32
		if c.origin == q.origin {
			n = a.own
		} else if i, known := a.indexOf(c.origin); known {
			n = a.others[i].n
		}
		if n < c.n {
			return true
		}
	}
	return a.forgiven < from.forgiven
}
