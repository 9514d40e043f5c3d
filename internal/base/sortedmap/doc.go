// Package sortedmap implements a sorted persistent map. Changing a map returns a new one, which shares most of its
// memory with the old one.
package sortedmap
