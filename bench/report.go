//go:build linux

package main

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"
)

// of returns the successful rows of one work and one peer, by sweep.
func (r run) of(w work, peer string) []row {
	return slices.DeleteFunc(slices.Clone(r.rows), func(row row) bool {
		return row.Work != w.name || row.Peer != peer || row.Problem != ""
	})
}

// present returns the measured works for which which returns true.
func (r run) present(which func(work) bool) []work {
	return slices.DeleteFunc(slices.Clone(allWork), func(w work) bool {
		return !which(w) || !slices.ContainsFunc(r.rows, func(row row) bool { return row.Work == w.name })
	})
}

func isHeadline(w work) bool { return w.goal > 0 }

// figure returns the value of a row that its work is about, in the unit of the tables.
func (w work) figure(r row) float64 {
	switch w.kind {
	case busyTime:
		return 1e6 * r.Seconds / float64(max(1, r.Requests-r.Failed))
	case latency, besidePlain, busyLatency:
		return float64(r.P99) / 1000
	case idleConns, waiting:
		return r.Idle / 1024
	case bodyBytes:
		return float64(r.Bytes) / float64(max(1, r.Requests))
	case oneChange:
		return r.Live.Seconds() * 1000
	}
	return perMillion(r)
}

func (r run) tables() string {
	var b strings.Builder
	if err := r.check(); err != nil {
		paragraph(&b, "**This is no measurement:** %v.", err)
	}
	r.table(&b, "µs of CPU for a request", r.present(isHeadline))
	r.table(&b, "µs of CPU for a request", r.present(func(w work) bool { return w.kind == cpuCost && !isHeadline(w) && w.service == "" }))
	r.table(&b, "less is better", otherFigures(r.present(func(work) bool { return true })))
	r.singleRequests(&b)
	r.tunnels(&b)
	r.relay(&b)
	r.facts(&b)
	r.problems(&b)
	return b.String()
}

// otherFigures returns a row for each figure of the works, except for CPU time.
func otherFigures(works []work) (all []work) {
	for _, w := range works {
		add := func(figure kind, title string) {
			all = append(all, work{name: w.name, title: title, kind: figure, announced: w.announced})
		}
		switch {
		case w.kind == busyTime:
			add(busyTime, w.title+": ms for 1,000 responses")
			add(busyLatency, "their p99, ms")
		case w.announced:
			add(latency, w.title+": p99, ms")
			add(lostRequests, "their lost requests")
		case w.features:
			add(bodyBytes, "gzip: bytes sent for an average body")
		case w.kind != cpuCost:
			add(w.kind, w.title)
		}
	}
	return all
}

// column is a column of a table, with the results of these peers.
type column struct {
	title string
	peers []peerFacts
}

// columns returns one column for each product, or for each build of the gateway.
func (r run) columns(works []work) []column {
	var all []column
	for _, p := range r.Peers {
		if p.Name == controlName || p.Name == relayName || !slices.ContainsFunc(works, func(w work) bool { return len(r.of(w, p.Name)) > 0 }) {
			continue
		}
		title := p.Product
		if p.Name == beforeName {
			title = beforeName
		}
		if len(all) == 0 || all[len(all)-1].title != title {
			all = append(all, column{title: title})
		}
		all[len(all)-1].peers = append(all[len(all)-1].peers, p)
	}
	return all
}

func (r run) table(b *strings.Builder, unit string, works []work) {
	if len(works) == 0 {
		return
	}
	columns, head := r.columns(works), []string{unit}
	for _, c := range columns {
		head = append(head, c.title)
	}
	if works[0].kind == cpuCost {
		head = append(head, "better peer ÷ Grapevine")
	}
	fmt.Fprintf(b, "| %s |\n|---|%s\n", strings.Join(head, " | "), strings.Repeat("--:|", len(head)-1))
	for _, w := range works {
		cells := []string{w.title + when(w.kind == cpuCost && !w.logged(), " \\*")}
		for _, c := range columns {
			cells = append(cells, r.cell(w, c))
		}
		if w.kind == cpuCost {
			best := r.betterPeer(w)
			cells = append(cells, best.String()+when(best.isUndecided(), ", undecided"))
		}
		fmt.Fprintf(b, "| %s |\n", strings.Join(cells, " | "))
	}
	b.WriteString("\n")
}

// cell has the median of each version of a product. It leaves out the further sweeps of an undecided work: only some peers have
// those, and the machine's speed may have changed by then.
func (r run) cell(w work, c column) string {
	var versions []string
	for _, p := range c.peers {
		var figures []float64
		failed := 0
		for _, row := range r.of(w, p.Name) {
			failed += row.Failed
			if w.kind != cpuCost || r.isCommonSweep(w, row.Sweep) {
				figures = append(figures, w.figure(row))
			}
		}
		if len(figures) > 0 && w.kind == lostRequests {
			versions = append(versions, thousands(failed))
		} else if len(figures) > 0 {
			versions = append(versions, short(spreadOf(figures).median)+when(failed > 0 && !w.announced, " ("+thousands(failed)+" failed)"))
		}
	}
	return strings.Join(versions, " / ") + when(len(versions) == 0, "–")
}

// isCommonSweep reports whether all peers that were measured for a work have had a sweep.
func (r run) isCommonSweep(w work, sweep int) bool {
	last := map[string]int{}
	for _, row := range r.rows {
		if row.Work == w.name && !row.hasProblem() {
			last[row.Peer] = max(last[row.Peer], row.Sweep)
		}
	}
	return sweep <= slices.Min(slices.Collect(maps.Values(last)))
}

// singleRequests reports the CPU time of the latency test. Its requests arrive one at a time, so they can't be batched.
func (r run) singleRequests(b *strings.Builder) {
	for _, w := range r.present(func(w work) bool { return w.kind == latency }) {
		paragraph(b, "With %s evenly spaced requests a second, the better peer needs %s times as much CPU time as Grapevine.", thousands(w.rate), r.betterPeer(w))
	}
}

func (r run) tunnels(b *strings.Builder) {
	var parts []string
	for _, w := range r.present(func(w work) bool { return w.service == "tunnel" }) {
		direct := work{name: strings.Replace(w.name, "tunnel", "direct", 1)}
		size := map[string]string{"100": "100 B", "64k": "64 KiB"}[w.body]
		parts = append(parts, fmt.Sprintf("%s for %s", ratio(r.of(w, oursName), r.of(direct, oursName)), size))
	}
	if len(parts) > 0 {
		paragraph(b, "Compared with a direct backend, a tunnel of the Go client multiplies the CPU time by %s.", strings.Join(parts, ", and "))
	}
}

func (r run) relay(b *strings.Builder) {
	var parts []string
	for _, w := range r.present(func(w work) bool { return len(r.of(w, relayName)) > 0 }) {
		parts = append(parts, fmt.Sprintf("%s µs in the row “%s”", r.cell(w, column{peers: []peerFacts{{Name: relayName}}}), w.title))
	}
	if len(parts) > 0 {
		paragraph(b, "A relay that only copies bytes shows the kernel's share. It needs %s.", strings.Join(parts, ", "))
	}
}

func (r run) facts(b *strings.Builder) {
	var programs []string
	for _, p := range r.Peers {
		if p.Skipped != "" {
			paragraph(b, "%s was not measured: %s.", p.Name, p.Skipped)
		}
	}
	for _, c := range r.columns(allWork) {
		var versions []string
		for _, p := range c.peers {
			versions = append(versions, p.Version+when(p.Name == "nginx-http3", " for HTTP/3"))
		}
		programs = append(programs, c.title+" "+strings.Join(versions, " / "))
	}
	paragraph(b, "Measured on %s with %s, on %d cores (%s), in at least %d sweeps with slices of %v. Other programs used up to %.0f %% of the CPUs.%s%s",
		r.Start.UTC().Format("2 January 2006"), strings.Join(programs, ", "), r.CPUs, r.Model, r.Sweeps, r.Each, 100*r.Others, r.control(), r.before())
}

// control describes the error of the method.
func (r run) control() string {
	var medians []float64
	for _, w := range r.present(isHeadline) {
		if e := ratio(r.of(w, controlName), r.of(w, oursName)); e != (estimate{}) {
			medians = append(medians, e.median)
		}
	}
	if len(medians) == 0 {
		return ""
	}
	return fmt.Sprintf(" A second process of the same build had ratios from %.2f to %.2f.", slices.Min(medians), slices.Max(medians))
}

func (r run) before() (text string) {
	for _, w := range r.present(func(w work) bool { return w.kind == cpuCost && len(r.of(w, beforeName)) > 0 }) {
		text += fmt.Sprintf(" For %s, before ÷ Grapevine is %s.", w.name, ratio(r.of(w, beforeName), r.of(w, oursName)))
	}
	for _, name := range slices.Sorted(maps.Keys(r.Instructions)) {
		text += fmt.Sprintf(" For the instructions of %s, it is %.3f.", name, r.Instructions[name])
	}
	return text
}

// problems lists the measurements that failed.
func (r run) problems(b *strings.Builder) {
	var list strings.Builder
	for _, row := range r.rows {
		if row.Problem != "" {
			first, _, _ := strings.Cut(row.Problem, "\n")
			fmt.Fprintf(&list, "- %s, `%s`: %s\n", row.Peer, row.Work, first)
		}
	}
	if list.Len() > 0 {
		fmt.Fprintf(b, "Failed measurements:\n\n%s\n", &list)
	}
}

// paragraph writes text in lines of at most 118 characters, and an empty line.
func paragraph(b *strings.Builder, format string, args ...any) {
	column := 0
	for word := range strings.FieldsSeq(fmt.Sprintf(format, args...)) {
		switch size := utf8.RuneCountInString(word); {
		case column == 0:
			column = size
		case column+1+size > 118:
			b.WriteByte('\n')
			column = size
		default:
			b.WriteByte(' ')
			column += 1 + size
		}
		b.WriteString(word)
	}
	b.WriteString("\n\n")
}

// short formats a number with about three digits.
func short(f float64) string {
	if f < 100 {
		return fmt.Sprintf("%.1f", f)
	}
	return thousands(int(f + 0.5))
}

func thousands(n int) string {
	digits := fmt.Sprint(n)
	for i := len(digits) - 3; i > 0; i -= 3 {
		digits = digits[:i] + "," + digits[i:]
	}
	return digits
}
