//go:build linux

package main

import (
	"encoding/xml"
	"math"
	"slices"
	"strings"
	"testing"
	"time"
)

// The figures are their own ranks, so the intervals can be compared with a table of the sign test.
func TestEstimate(t *testing.T) {
	for n, want := range map[int]estimate{
		0: {}, 5: {0, 3, math.Inf(1)}, 6: {1, 3.5, 6}, 8: {1, 4.5, 8}, 9: {2, 5, 8}, 20: {6, 10.5, 15}, 100: {40, 50.5, 61}, 2000: {956, 1000.5, 1045},
	} {
		var figures []float64
		for rank := n; rank > 0; rank-- {
			figures = append(figures, float64(rank))
		}
		if got := estimateOf(figures); got != want {
			t.Errorf("%d figures: %v, want %v", n, spread(got), spread(want))
		}
	}
}

// series returns six sweeps in which the machine gets slower and slower. The costs are repeated as often as needed.
func series(w work, peer string, costs ...time.Duration) []row {
	var rows []row
	for sweep := range 6 {
		rows = append(rows, row{Work: w.name, Peer: peer, Sweep: sweep, Requests: 2e6, Failed: 1e6, Seconds: 1, CPU: costs[sweep%len(costs)] * time.Second << sweep})
	}
	return rows
}

func TestRatios(t *testing.T) {
	w, direct, tunnel := allWork[0], work{name: "service/direct/100"}, work{name: "service/tunnel/100"}
	r := run{rows: slices.Concat(
		series(w, oursName, 20), series(w, controlName, 19, 23),
		series(w, beforeName, 10)[1:], []row{{Work: w.name, Peer: beforeName, Problem: "it ended"}},
		series(w, relayName, 10), series(w, "nginx", 30, 50), series(w, "nginx-new", 60), series(w, "haproxy", 44, 32),
		series(direct, oursName, 20), series(tunnel, oursName, 25),
	)}
	for _, peer := range allPeers("agent", "before") {
		r.Peers = append(r.Peers, peerFacts{Name: peer.name, Product: peer.product})
	}
	tables := strings.Join(strings.Fields(r.tables()+r.chart()), " ")
	if err := xml.Unmarshal([]byte(r.chart()), new(struct{})); err != nil || strings.Contains(tables, "%!") {
		t.Errorf("the chart is not valid: %v", err)
	}
	for _, want := range []string{
		"| Grapevine | before | nginx | HAProxy | better peer ÷ Grapevine |",
		"| 260 (6,000,000 failed) / 360 (6,000,000 failed) |",
		"| 1.90 [1.50–2.20], undecided |",
		">1.90</text>",
		"had ratios from 1.05 to 1.05",
		"before ÷ Grapevine is 0.50 [too few sweeps]",
		"1.25 [1.25–1.25] for 100 B",
		"- before, `http1`: it ended",
	} {
		if !strings.Contains(tables, want) {
			t.Errorf("%q is missing:\n%s", want, tables)
		}
	}
}

func TestTurns(t *testing.T) {
	for n := 2; n <= 7; n++ {
		peers := []int{0, 1, 2, 3, 4, 5, 6}[:n]
		positions, neighbours := map[[2]int]int{}, map[[2]int]int{}
		for sweep := range 2 * n {
			order := inTurn(peers, sweep)
			for i, peer := range order {
				positions[[2]int{peer, i}]++
				if i > 0 {
					neighbours[[2]int{order[i-1], peer}]++
				}
			}
		}
		for _, a := range peers {
			for _, b := range peers {
				if positions[[2]int{a, b}] != 2 || neighbours[[2]int{a, b}] != neighbours[[2]int{b, a}] {
					t.Fatalf("%d peers: positions %v, neighbours %v", n, positions, neighbours)
				}
			}
		}
	}
}
