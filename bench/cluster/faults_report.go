//go:build linux

package main

import (
	"context"
	"fmt"
	"html"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"time"
)

// The generated part of performance.md is between these lines.
const (
	faultsBegin = `<!-- faults: begin. Written by "make bench-faults UPDATE=1"; do not edit. -->`
	faultsEnd   = `<!-- faults: end -->`
)

type faultReport struct {
	rows  []faultRow
	setup string
}

// describeSetup returns a sentence with the date, the versions and the machine.
func describeSetup(ctx context.Context, o options) (string, error) {
	var found []string
	for _, program := range []struct{ name, path, argument, version string }{
		{"Grapevine", o.agent, "version", `^\S+\s+([^\s,]+)`},
		{"nginx", newNginx, "-v", `nginx/([\d.]+)`},
		{"HAProxy", newHAProxy, "-v", `version ([\d.]+)`},
		{"Caddy", newCaddy, "version", `v([\d.]+)`},
	} {
		said, err := exec.CommandContext(ctx, program.path, program.argument).CombinedOutput()
		if err != nil {
			return "", fmt.Errorf("%s, which make bench-faults installs: %w", program.name, err)
		}
		match := regexp.MustCompile(program.version).FindSubmatch(said)
		if match == nil {
			return "", fmt.Errorf("%s: no version in %q", program.name, said)
		}
		found = append(found, program.name+" "+string(match[1]))
	}
	date := time.Now().Format("2 January 2006")
	return fmt.Sprintf("Measured on %s with %s, on %d cores, with seed %d.", date, strings.Join(found, ", "), runtime.NumCPU(), o.seed), nil
}

// requests returns the number of requests in each cell, including the hopeless ones.
func (r faultReport) requests() string { return thousands(len(r.rows[0].results[0].took)) }

func (r faultReport) only(losesRequests bool) []faultRow {
	return slices.DeleteFunc(slices.Clone(r.rows), func(row faultRow) bool { return row.losesRequests != losesRequests })
}

func (r faultReport) tables() string {
	lost := faultTable("lost GETs + POSTs, of "+r.requests()+" requests", r.only(true), faultResult.losses)
	return lost + "\n" + faultTable("p99, ms", r.only(false), faultResult.p99) + "\n" + r.setup + "\n"
}

func (f faultResult) losses() string { return thousands(f.lostGets) + " + " + thousands(f.lostPosts) }

func (f faultResult) p99() string {
	text := thousands(int(f.took.at(0.99).Milliseconds()))
	if f.lost() > 0 {
		text += " (" + thousands(f.lost()) + " lost)"
	}
	return text
}

func faultTable(title string, rows []faultRow, cell func(faultResult) string) string {
	var b strings.Builder
	fmt.Fprintf(&b, "| %s |", title)
	for _, p := range faultProxies {
		fmt.Fprintf(&b, " %s |", p.name)
	}
	fmt.Fprintf(&b, "\n|---|%s\n", strings.Repeat("--:|", len(faultProxies)))
	for _, row := range rows {
		fmt.Fprintf(&b, "| %s |", row.name)
		for _, result := range row.results {
			fmt.Fprintf(&b, " %s |", cell(result))
		}
		b.WriteString("\n")
	}
	return b.String()
}

func thousands(n int) string {
	if n < 1000 {
		return fmt.Sprint(n)
	}
	return fmt.Sprintf("%s,%03d", thousands(n/1000), n%1000)
}

// Positions in the chart, in pixels.
const (
	chartWidth = 760
	barsTop    = 66
	barsLeft   = 390
	barsWidth  = 280
	barHeight  = 16
	groupGap   = 14
)

// chart returns an SVG image of the lost requests, with one linear scale for all situations.
func (r faultReport) chart() string {
	rows, most := r.only(true), 1
	for _, row := range rows {
		for _, result := range row.results {
			most = max(most, result.lost())
		}
	}
	groupHeight := barHeight*len(faultProxies) + groupGap
	var b strings.Builder
	fmt.Fprintf(&b, `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 %d %d" font-family="sans-serif" font-size="12" fill="#222">
<rect width="100%%" height="100%%" fill="#fff"/>
<text x="12" y="24" font-size="15" font-weight="bold">Lost requests when instances fail</text>
<text x="12" y="44" font-size="13" fill="#555">GETs + POSTs, of %s requests through %d gateways to %d instances; 70 %% are GETs. Fewer is better.</text>
`, chartWidth, barsTop+groupHeight*len(rows), r.requests(), faultGateways, usualService.instances)
	for i, row := range rows {
		row.draw(&b, barsTop+groupHeight*i, most)
	}
	b.WriteString("</svg>\n")
	return b.String()
}

// draw adds a group of bars. most is the value of a bar with the full width.
func (r faultRow) draw(b *strings.Builder, top, most int) {
	fmt.Fprintf(b, `<path d="M12 %dH%d" stroke="#e4e4e4"/>`+"\n", top-groupGap/2-1, chartWidth-12)
	for i, line := range strings.SplitAfter(r.name, ", ") {
		fmt.Fprintf(b, `<text x="12" y="%d" font-size="14">%s</text>`+"\n", top+12+barHeight*i, html.EscapeString(line))
	}
	for i, proxy := range faultProxies {
		result := r.results[i]
		gets := float64(barsWidth*result.lostGets) / float64(most)
		width := float64(barsWidth*result.lost()) / float64(most)
		weight := "normal"
		if i == 0 {
			weight = "bold"
		}
		fmt.Fprintf(b, `<g transform="translate(%d %d)" font-weight="%s">`, barsLeft, top+barHeight*i, weight)
		fmt.Fprintf(b, `<text x="-8" y="11" text-anchor="end">%s</text>`, html.EscapeString(proxy.name))
		fmt.Fprintf(b, `<rect width="%.1f" height="13" fill="%s" opacity="0.55"/>`, width, proxy.color)
		fmt.Fprintf(b, `<rect width="%.1f" height="13" fill="%s"/>`, gets, proxy.color)
		fmt.Fprintf(b, `<text x="%.0f" y="11">%s</text></g>`+"\n", width+5, result.losses())
	}
}

// update writes the tables and the chart into the directory of the manual.
func (r faultReport) update(docs string) error {
	path := filepath.Join(docs, "performance.md")
	page, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	before, rest, _ := strings.Cut(string(page), faultsBegin)
	_, after, found := strings.Cut(rest, faultsEnd)
	if !found {
		return fmt.Errorf("%s needs the lines %s and %s", path, faultsBegin, faultsEnd)
	}
	if err := os.WriteFile(filepath.Join(docs, "images", "faults.svg"), []byte(r.chart()), 0o644); err != nil {
		return err
	}
	generated := "\n\n![Bar chart of the lost requests in the next table](images/faults.svg)\n\n" + r.tables() + "\n"
	return os.WriteFile(path, []byte(before+faultsBegin+generated+faultsEnd+after), 0o644)
}
