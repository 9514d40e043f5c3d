package discoveryservice

import (
	"context"
	"fmt"
	"time"

	"grapevine/gateway"
	"grapevine/gateway/spec"
	"grapevine/internal/base/sleep"
	"grapevine/kv"
)

// noticeTime is how long the response to a write waits to learn what has become of its lists. Nodes say whether they are configured
// for a source only when a cluster needs it.
const noticeTime = time.Second

// Notices returns a notice for each cluster among the keys of a live write that still needs its list.
func Notices(ctx context.Context, table func() *gateway.Table, view func() kv.View, keys []kv.Key) []spec.Fault {
	for end := time.Now().Add(noticeTime); ; {
		notices := awaitedLists(table(), view(), keys)
		if notices == nil || time.Now().After(end) || !sleep.For(ctx, noticeTime/50) {
			return notices
		}
	}
}

func awaitedLists(t *gateway.Table, view kv.View, keys []kv.Key) (notices []spec.Fault) {
	for _, key := range keys {
		d, used := t.AwaitedDiscovery(key)
		if d == nil {
			continue
		}
		text := fmt.Sprintf("%s: %s", d.Spec, withoutList(d.KeptUntil))
		switch source := d.Spec.Source(); {
		case d.Problem() != "":
			text += "; " + d.Problem()
		case len(candidatesOf(view, source)) == 0:
			text += "; none can come while " + unconfigured(source)
		case !used:
			continue
		}
		notices = append(notices, spec.Fault{Key: string(key), Field: "discover", Problem: text})
	}
	return notices
}

// withoutList says what a cluster without a list does. See plan.Discovery for keptUntil.
func withoutList(keptUntil time.Time) string {
	if keptUntil.IsZero() {
		return "there is no list yet, so requests get 503"
	}
	return fmt.Sprintf("there is no list yet, so the previous destinations still serve, for at most %s", time.Until(keptUntil).Round(time.Second))
}

func unconfigured(source string) string {
	return "no live gateway is configured for " + source + setups[source]
}
