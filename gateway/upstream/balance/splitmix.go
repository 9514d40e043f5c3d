package balance

// This file turns similar numbers into unrelated ones.

// Mix is the finalizer of SplitMix64, as in java.util.SplittableRandom. Nodes of all releases must get the same results,
// because they choose destinations and each other with them.
func Mix(h uint64) uint64 {
	h = (h ^ h>>30) * 0xbf58476d1ce4e5b9
	h = (h ^ h>>27) * 0x94d049bb133111eb
	return h ^ h>>31
}
