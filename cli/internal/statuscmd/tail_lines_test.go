package statuscmd

import (
	"net/netip"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"grapevine/cli/internal/command"
	"grapevine/gateway/telemetry/tail"
)

func linesOf(t *testing.T, records ...*tail.Record) string {
	t.Helper()
	var text strings.Builder
	lines := requestLines{timeLayout: time.TimeOnly}
	if err := lines.write(&text, records, command.Style{}); err != nil {
		t.Fatal(err)
	}
	return text.String()
}

func TestRequestLines(t *testing.T) {
	at, client := time.Date(2030, 1, 2, 15, 4, 5, 0, time.Local), netip.MustParseAddr("10.0.0.7")
	got := linesOf(t,
		&tail.Record{
			At: at, Node: "gw-1", Client: client, Status: 200, DurationMs: 0.3, Cache: "hit", Route: "shop", CorrelationID: "a",
			Method: "GET", Host: "shop.example.com", Path: "/catalogue/garden/furniture/chairs/7",
		},
		&tail.Record{
			At: at, Node: "gw-2", Client: client, Consumer: "acme", Status: 504, DurationMs: 1000, Route: "pay", CorrelationID: "b",
			Method: "POST", Path: "/pay", Destination: "http://10.0.0.9", Code: "timeout", Cause: "no response",
		})
	const want = `15:04:05  gw-1  10.0.0.7       200  0.3ms     hit  shop  GET shop.examp…ue/garden/furniture/chairs/7
15:04:05  gw-2  acme@10.0.0.7  504  1000.0ms  -    pay   POST /pay
  id b to http://10.0.0.9
  timeout: no response
`
	if got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}

func TestRequestLinesFitAndKeepTheConsumer(t *testing.T) {
	for n := 1; n < 250; n++ {
		for _, code := range []string{"", "timeout"} {
			long, consumer := strings.Repeat("é", n), strings.Repeat("c", min(n, 58))
			got := linesOf(t, &tail.Record{
				Node: long, Client: netip.MustParseAddr("2001:db8:1111:2222:3333:4444:5555:6666"), Consumer: consumer, Route: long,
				Path: "/\x1b[2J" + long, CorrelationID: long, Code: code, Cause: long + "\x1b " + long,
			})
			for line := range strings.SplitSeq(got, "\n") {
				if utf8.RuneCountInString(line) > 100 {
					t.Fatalf("a line is too long:\n%s", got)
				}
			}
			if !strings.Contains(got, consumer+"@2001:db8:") || strings.Contains(got, "\x1b") {
				t.Fatalf("got %q", got)
			}
		}
	}
}
