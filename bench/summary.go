//go:build linux

package main

import (
	"fmt"
	"slices"
	"strings"
)

// summaryRows has the rows of the summary, and the names of the works that each stands for.
var summaryRows = []struct {
	title string
	works []string
}{
	{"small requests over HTTPS or HTTP/2, at full load", []string{"https", "http2", "http2/post", "backend/https", "backend/h2"}},
	{"small requests over plain HTTP/1.1, at full load", []string{"http1", "http1/new", "two/small", "announced"}},
	{"a light load", []string{"http1/light", "announced/light"}},
	{"large downloads", []string{"download/https", "download/http2"}},
	{"HTTP/3, which is off by default", []string{"http3", "http3/light"}},
	{"requests with a token", []string{"token"}},
}

// summary returns the table with which the page begins, and which the README repeats.
func (r run) summary() string {
	var b strings.Builder
	b.WriteString("| CPU time, as a multiple of Grapevine's | the better of a tuned nginx and HAProxy | Traefik | Caddy |\n|---|--:|--:|--:|\n")
	for _, row := range summaryRows {
		works := r.present(func(w work) bool { return slices.Contains(row.works, w.name) })
		of := func(peer string) func(work) estimate {
			return func(w work) estimate { return ratio(r.of(w, peer), r.of(w, oursName)) }
		}
		isUndecided := slices.ContainsFunc(works, func(w work) bool { return r.betterPeer(w).isUndecided() })
		fmt.Fprintf(&b, "| %s | %s%s | %s | %s |\n", row.title, rangeOf(works, r.betterPeer, "%.2f"), when(isUndecided, ", in part undecided"),
			rangeOf(works, of("traefik"), "%.1f"), rangeOf(works, of("caddy"), "%.1f"))
	}
	b.WriteString("\n")
	paragraph(&b, "A value above 1 means that Grapevine needs less CPU time. The processor was %s.", r.Model)
	return b.String()
}

// rangeOf formats the lowest and the highest median of an estimate for some works.
func rangeOf(works []work, estimateFor func(work) estimate, verb string) string {
	var medians []float64
	for _, w := range works {
		if e := estimateFor(w); e != (estimate{}) {
			medians = append(medians, e.median)
		}
	}
	if medians == nil {
		return "–"
	}
	return strings.Join(slices.Compact([]string{fmt.Sprintf(verb, slices.Min(medians)), fmt.Sprintf(verb, slices.Max(medians))}), " to ")
}
