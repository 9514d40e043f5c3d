//go:build linux

package main

import (
	"fmt"
	"html"
	"math"
	"strings"
)

// Positions in the chart, in pixels.
const (
	chartWidth = 760
	barsLeft   = 290
	barsWidth  = 420
	barsTop    = 64
	rowHeight  = 28
)

// chart returns an SVG image with one bar for each headline row.
func (r run) chart() string {
	works, most := r.present(isHeadline), 1.5
	for _, w := range works {
		most = max(most, r.betterPeer(w).end())
	}
	x := func(ratio float64) float64 { return barsLeft + barsWidth*ratio/most }
	bottom := barsTop + rowHeight*len(works)
	var b strings.Builder
	fmt.Fprintf(&b, `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 %d %d" font-family="sans-serif" font-size="13" fill="#222">
<rect width="100%%" height="100%%" fill="#fff"/>
<text x="12" y="24" font-size="15" font-weight="bold">CPU time for a request: the best of nginx, HAProxy, Traefik and Caddy ÷ Grapevine</text>
<text x="12" y="44" fill="#555">Above 1, Grapevine needs less. The thin lines are 95 %% confidence intervals.</text>
`, chartWidth, bottom+30)
	for i, w := range works {
		e, y, color := r.betterPeer(w), barsTop+rowHeight*i+rowHeight/2, "#7a5ba6"
		if e.median < 1 {
			color = "#b8b8b8"
		}
		fmt.Fprintf(&b, `<text x="%d" y="%d" text-anchor="end">%s</text>`+"\n", barsLeft-10, y+4, html.EscapeString(w.title))
		fmt.Fprintf(&b, `<rect x="%d" y="%d" width="%.0f" height="18" fill="%s"/>`+"\n", barsLeft, y-9, x(e.median)-barsLeft, color)
		if e.low > 0 {
			fmt.Fprintf(&b, `<path d="M%.0f %dH%.0f" stroke="#222"/>`+"\n", x(e.low), y, x(e.high))
		}
		fmt.Fprintf(&b, `<text x="%.0f" y="%d">%.2f</text>`+"\n", max(x(e.end()), x(1))+6, y+4, e.median)
	}
	fmt.Fprintf(&b, `<path d="M%.0f %dV%d" stroke="#222" stroke-dasharray="4 3"/>
<text x="%.0[1]f" y="%[4]d" text-anchor="middle">1 (equal)</text>
</svg>
`, x(1), barsTop-4, bottom+4, bottom+20)
	return b.String()
}

// end returns the upper end of the interval, or the median if the interval is unbounded.
func (e estimate) end() float64 {
	if math.IsInf(e.high, 1) {
		return e.median
	}
	return e.high
}
