// Package xslices has the functions on slices that many packages need and the standard library lacks.
package xslices

import (
	"cmp"
	"iter"
	"maps"
	"math/rand/v2"
	"slices"
)

// First returns the first n elements of list, or all if it has fewer. It doesn't copy them.
func First[S ~[]E, E any](list S, n int) S { return list[:min(len(list), n)] }

// Without returns a copy of list without the elements for which drop is true.
func Without[S ~[]E, E any](list S, drop func(E) bool) S {
	return slices.DeleteFunc(slices.Clone(list), drop)
}

// Except returns a copy of list without the elements that equal value.
func Except[S ~[]E, E comparable](list S, value E) S {
	return Without(list, func(e E) bool { return e == value })
}

// Map returns the result of convert for each element, or nil for an empty list.
func Map[E, R any](list []E, convert func(E) R) []R {
	results := slices.Grow([]R(nil), len(list))
	for _, e := range list {
		results = append(results, convert(e))
	}
	return results
}

// Strings converts the elements to plain strings.
func Strings[E ~string](list []E) []string { return Map(list, func(e E) string { return string(e) }) }

// Distinct sorts list in place, and returns it without repeated elements.
func Distinct[E cmp.Ordered](list []E) []E {
	slices.Sort(list)
	return slices.Compact(list)
}

// Shuffle puts list into a random order in place, and returns it.
func Shuffle[E any](list []E) []E {
	rand.Shuffle(len(list), func(i, j int) { list[i], list[j] = list[j], list[i] })
	return list
}

// SortBy sorts list by ascending keys. Like slices.SortFunc, it is not stable.
func SortBy[E any, K cmp.Ordered](list []E, key func(E) K) {
	slices.SortFunc(list, func(a, b E) int { return cmp.Compare(key(a), key(b)) })
}

// ByKey iterates over m in the order of its keys.
func ByKey[K cmp.Ordered, V any](m map[K]V) iter.Seq2[K, V] {
	return func(yield func(K, V) bool) {
		for _, key := range slices.Sorted(maps.Keys(m)) {
			if !yield(key, m[key]) {
				return
			}
		}
	}
}
