package ephemeral

// maxCopies is the number of owners of a key up to which their values are compared, which happens at each change.
const maxCopies = 8

// RankCopies lets several owners of a key stand in for each other, such as two nodes to which one instance has announced itself.
// Entries for which describe returns the same subject, other than "", are copies of each other. Duplicates doesn't report them, and
// among owners in the same state, the copy with the highest rank is shown. describe must not call the methods of k.
func (k *Keys) RankCopies(describe func(Entry) (subject string, rank int)) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.describe = describe
}

// Copies returns the entry that is shown for a key, followed by its copies. It returns nil if there are no copies.
func (k *Keys) Copies(key Key) (all []Entry) {
	k.mu.Lock()
	defer k.mu.Unlock()
	shown := k.winner(key)
	for _, l := range k.copiesOf(key, shown) {
		all = append(all, l.entry(key))
	}
	if all == nil {
		return nil
	}
	return append([]Entry{shown.entry(key)}, all...)
}

// copiesOf returns the other active owners that have a copy of the value of original, which may be nil.
func (k *Keys) copiesOf(key Key, original *ownerLog) (copies []*ownerLog) {
	claimants := k.claimants[key]
	mayHaveCopies := len(claimants) >= 2 && len(claimants) <= maxCopies
	if k.describe == nil || original == nil || !mayHaveCopies {
		return nil
	}
	wanted, _ := k.describe(original.entry(key))
	if wanted == "" || original.mark.ReadOnly() {
		return nil
	}
	for _, l := range claimants {
		if l == original || l.state != Active || l.mark.ReadOnly() {
			continue
		}
		if subject, _ := k.describe(l.entry(key)); subject == wanted {
			copies = append(copies, l)
		}
	}
	return copies
}

// bestCopy returns the owner with the highest rank among best and the owners that have copies of its value.
func (k *Keys) bestCopy(key Key, best *ownerLog) *ownerLog {
	for _, l := range k.copiesOf(key, best) {
		if l.restartSeq > 0 && best.restartSeq == 0 { // its value may be outdated
			continue
		}
		_, rank := k.describe(l.entry(key))
		_, bestRank := k.describe(best.entry(key))
		if rank > bestRank || (rank == bestRank && l.beats(best)) {
			best = l
		}
	}
	return best
}
