package watches

import (
	"context"
	"slices"
	"sync"
	"time"
)

const (
	// maxLookups is the number of hostnames of one service that are looked up at the same time.
	maxLookups = 16
	// lookupsTimeout limits them together, so that many silent names don't hold back the other changes of a list.
	lookupsTimeout = 30 * time.Second
)

// LookUpAll calls lookUp once for each distinct name. The calls are concurrent, so that their timeouts don't add up.
func LookUpAll[T any](ctx context.Context, names []string, lookUp func(ctx context.Context, name string) T) map[string]T {
	ctx, cancel := context.WithTimeout(ctx, lookupsTimeout)
	defer cancel()
	names = slices.Compact(slices.Sorted(slices.Values(names)))
	results, slots := make([]T, len(names)), make(chan struct{}, maxLookups)
	var running sync.WaitGroup
	for i, name := range names {
		slots <- struct{}{}
		running.Go(func() {
			results[i] = lookUp(ctx, name)
			<-slots
		})
	}
	running.Wait()
	byName := make(map[string]T, len(names))
	for i, name := range names {
		byName[name] = results[i]
	}
	return byName
}
