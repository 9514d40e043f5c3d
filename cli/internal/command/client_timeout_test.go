package command

import (
	"testing"
	"time"

	"grapevine/agent/operation/endpoint"
	"grapevine/internal/base/reach"
)

// Without --timeout, the agent chooses the time limit of a write that may be large, and the command waits for that.
func TestTimeoutOfLargeWrites(t *testing.T) {
	const timeout, longest = 10 * time.Second, 266 * time.Second
	small, large := Request{Endpoint: endpoint.PutKey, Bounded: true, Body: make([]byte, 1000)}, Request{Endpoint: endpoint.PutKey, Bounded: true, Body: make([]byte, 1<<20)}
	for _, row := range []struct {
		name      string
		r         Request
		isDefault bool
		sent      string
		waits     time.Duration
	}{
		{"small", small, true, "10s", timeout},
		{"large", large, true, "", longest},
		{"rollback", Request{Endpoint: endpoint.Rollback, Bounded: true, Restores: true}, true, "", longest},
		{"large with --timeout", large, false, "10s", timeout},
	} {
		c := NewClient(reach.Address{}, timeout)
		c.isDefaultTimeout = row.isDefault
		if sent, waits := c.queryOf(row.r).Get("timeout"), c.requestTimeout(row.r); sent != row.sent || waits != row.waits {
			t.Errorf("%s: sends %q and waits %v, want %q and %v", row.name, sent, waits, row.sent, row.waits)
		}
	}
}
