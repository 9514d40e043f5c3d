package peer

import "sync"

// AllNodes is the limit for calls that share one deadline. With a limit below the size of a cluster, a few nodes that
// hang would use up the time of all others.
const AllNodes = 1024

// Each calls do for all items, at most limit at once. It returns when all calls have returned.
func Each[T any](items []T, limit int, do func(i int, item T)) {
	var calls sync.WaitGroup
	slots := make(chan struct{}, limit)
	for i, item := range items {
		slots <- struct{}{}
		calls.Go(func() {
			defer func() { <-slots }()
			do(i, item)
		})
	}
	calls.Wait()
}

// Map is like Each, and returns the results in the order of the items.
func Map[T, R any](items []T, limit int, do func(T) R) []R {
	results := make([]R, len(items))
	Each(items, limit, func(i int, item T) { results[i] = do(item) })
	return results
}
