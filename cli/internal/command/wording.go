package command

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"grapevine/gateway/telemetry/tail"
)

// ShortRev formats a revision without its epoch.
func ShortRev(rev string) string {
	_, number, ok := strings.Cut(rev, ".")
	if !ok {
		return rev
	}
	return number
}

// Age formats the time since then with at most two units. If the clock is behind, it is zero.
func Age(then, now time.Time) string {
	if then.IsZero() {
		return "-"
	}
	return FormatDuration(now.Sub(then))
}

// Clock formats a time as in RFC 3339, or "-" if it is zero.
func Clock(t time.Time) string {
	if t.IsZero() {
		return "-"
	}
	return t.Format(time.RFC3339)
}

// FormatDuration formats a duration with at most two units. Negative durations count as zero.
func FormatDuration(d time.Duration) string {
	d = max(0, d)
	switch {
	case d < time.Minute:
		return fmt.Sprintf("%ds", d/time.Second)
	case d < time.Hour:
		return fmt.Sprintf("%dm%02ds", d/time.Minute, d%time.Minute/time.Second)
	case d < 24*time.Hour:
		return fmt.Sprintf("%dh%02dm", d/time.Hour, d%time.Hour/time.Minute)
	}
	return fmt.Sprintf("%dd%02dh", d/(24*time.Hour), d%(24*time.Hour)/time.Hour)
}

// FormatMillis formats milliseconds: exactly below a second, else to a tenth of a second.
func FormatMillis(ms int64) string {
	switch {
	case ms < 1000:
		return fmt.Sprintf("%d ms", ms)
	case ms/100%10 == 0:
		return fmt.Sprintf("%d s", ms/1000)
	}
	return fmt.Sprintf("%d.%d s", ms/1000, ms/100%10)
}

func Plural(n int, thing string) string {
	if n == 1 {
		return "1 " + thing
	}
	return fmt.Sprintf("%d %ss", n, thing)
}

// When returns text if the condition holds, else "".
func When(holds bool, text string) string {
	if holds {
		return text
	}
	return ""
}

// Restrictions returns what follows the role of a read-only edge, or "" for other nodes.
func Restrictions(readOnly, allowAnnounce bool) string {
	switch {
	case allowAnnounce:
		return ", read-only, may announce"
	case readOnly:
		return ", read-only"
	}
	return ""
}

// RecordProblem returns the code and the cause of a request's failure, or "".
func RecordProblem(r *tail.Record) string {
	switch {
	case r.Cause != "":
		return r.Code + ": " + r.Cause
	case r.Code == "" && r.IsGRPCError():
		return "the backend's gRPC status " + r.GRPCStatus
	case r.Code == "" && r.Status >= 500 && r.Destination != "":
		return "the backend's response"
	}
	return cmp.Or(r.Code, r.Observed)
}
