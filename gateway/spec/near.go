package spec

import (
	"cmp"
	"fmt"
	"iter"
	"slices"
	"strconv"
	"strings"

	"grapevine/internal/base/xslices"
)

// DidYouMean returns ` (did you mean "a" or "b"?)` with the names that are similar to written, or "".
func DidYouMean(written string, names iter.Seq[string]) string {
	quotes := xslices.Map(near(written, names), strconv.Quote)
	if len(quotes) == 0 {
		return ""
	}
	return fmt.Sprintf(" (did you mean %s?)", strings.Join(quotes, " or "))
}

// near returns up to three similar names, the most similar first.
func near(written string, names iter.Seq[string]) []string {
	const longest = 64 // longer names are rarely mistyped, and the time is quadratic
	if len(written) > longest {
		return nil
	}
	type candidate struct {
		name     string
		distance int
	}
	var found []candidate
	for name := range names {
		if d, ok := resembles(bare(written), bare(name)); ok {
			found = append(found, candidate{name, d})
		}
	}
	slices.SortFunc(found, func(a, b candidate) int {
		return cmp.Or(cmp.Compare(a.distance, b.distance), cmp.Compare(a.name, b.name))
	})
	var best []string
	for _, c := range xslices.First(found, 3) {
		best = append(best, c.name)
	}
	return best
}

// slipsOf returns the similar names that differ from written by at most so many edits. A field that only shares a part
// of its name with written usually belongs to another feature.
func slipsOf(written string, names iter.Seq[string], most int) iter.Seq[string] {
	return slices.Values(xslices.Without(near(written, names), func(name string) bool { return edits(bare(written), bare(name)) > most }))
}

// bare returns the part of a name that is compared.
func bare(name string) string { return strings.TrimLeft(fold(name), "-") }

// resembles reports whether two folded names are similar, and returns their edit distance. Similar names differ by at
// most one edit for each three letters. Names are also similar if one is a prefix of the other, or if b is a long
// suffix of a.
func resembles(a, b string) (distance int, ok bool) {
	if min(len(a), len(b)) < 2 { // all single letters have distance 1
		return 0, false
	}
	isPart := len(a) > 2 && (strings.HasPrefix(b, a) || len(b) > 2 && strings.HasPrefix(a, b)) ||
		len(b) > 5 && strings.HasSuffix(a, b) // for example, origins is a suffix of allowedOrigins
	slips := max(1, min(len(a), len(b))/3)
	if !isPart && max(len(a), len(b))-min(len(a), len(b)) > slips { // the names can't be similar, because their lengths differ too much
		return 0, false
	}
	distance = edits(a, b)
	return distance, isPart || distance <= slips
}

// edits returns the number of letters to insert, delete, change or swap with their neighbor to turn a into b
// (optimal string alignment).
func edits(a, b string) int {
	before, row := make([]int, len(b)+1), make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := 1; i <= len(a); i++ {
		var last []int
		last, before, row = before, row, make([]int, len(b)+1)
		row[0] = i
		for j := 1; j <= len(b); j++ {
			change := before[j-1]
			if a[i-1] != b[j-1] {
				change++
			}
			row[j] = min(before[j]+1, row[j-1]+1, change)
			if i > 1 && j > 1 && a[i-1] == b[j-2] && a[i-2] == b[j-1] {
				row[j] = min(row[j], last[j-2]+1)
			}
		}
	}
	return row[len(b)]
}
