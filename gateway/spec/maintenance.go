package spec

import (
	"fmt"
	"strings"
	"time"
)

// Maintenance refuses requests during maintenance work. Its key is gateway/maintenance for the whole gateway,
// and gateway/maintenance/{clusterId} for one cluster. It can also be written as just on, off, true or false.
// A planned maintenance has a key that ends with /planned, and the fields From and Until.
type Maintenance struct {
	Meta
	Enabled        bool      `json:"enabled" access:"none" owner:"none" required:"true" bare:"true" doc:"whether maintenance is on"`
	Reason         string    `json:"reason,omitzero" access:"none" owner:"none" doc:"reason for the client"`
	RetryAfter     Duration  `json:"retryAfter,omitzero" access:"none" owner:"none" range:"1s..168h" default:"30s" doc:"when the client should try again"`
	Grace          *Duration `json:"grace,omitzero" access:"none" owner:"none" range:"0s..24h" default:"30s" doc:"how long requests and connections in flight may continue"`
	DrainPerSecond int       `json:"drainPerSecond,omitzero" access:"none" owner:"none" range:"1..1000000" doc:"how many WebSockets and event streams each node ends in a second, after the grace period or with endStreams, so that not all clients return at the same time; absent: all at once"`
	From           Time      `json:"from,omitzero" access:"none" owner:"none" doc:"only for a planned maintenance, which needs it and until: when it begins"`
	Until          Time      `json:"until,omitzero" access:"none" owner:"none" doc:"when it ends automatically"`
	Allow          []CIDR    `json:"allow,omitzero" access:"none" owner:"none" doc:"client addresses that are not affected"`
	AllowReads     bool      `json:"allowReads,omitzero" access:"none" owner:"none" doc:"serve GET, HEAD and OPTIONS as usual, except WebSockets and other upgrades"`
	Body           string    `json:"body,omitzero" access:"none" owner:"none" doc:"body of the response, instead of the default one"`
	Hold           Duration  `json:"hold,omitzero" access:"none" owner:"none" range:"1ms..5m" doc:"only for a cluster: how long each request waits for the end of the maintenance before it gets 503; absent: it gets 503 at once"`
	EndStreams     bool      `json:"endStreams,omitzero" access:"none" owner:"none" doc:"end WebSockets, and event streams in answer to a GET, without the grace period; drainPerSecond still applies"`
	MaxHeld        int       `json:"maxHeld,omitzero" access:"none" owner:"none" range:"1..100000" doc:"how many requests each node holds for a cluster; further ones get the maintenance response at once; absent: 1,000"`
}

// check accepts an until in the past, because a stored value must remain valid. It adds a notice that no
// requests are refused, because the time may be mistyped.
func (m *Maintenance) check(c *checks) {
	unique(c, "allow", m.Allow)
	switch isPlanned := strings.Count(c.d.key, "/") == 3; {
	case !isPlanned && !m.From.IsZero():
		c.fault("from", "is only for a planned maintenance: use agent maintenance on --at")
	case isPlanned && m.From.IsZero():
		c.fault("from", "is required for a planned maintenance")
	case isPlanned && !m.Until.After(m.From.Time):
		c.fault("until", "must be a time after the start of the planned maintenance, %s", m.From.Format(time.RFC3339))
	}
	if m.Hold > 0 && (c.d.key == "gateway/maintenance" || c.d.key == "gateway/maintenance/_gateway/planned") {
		c.fault("hold", "is only for the maintenance of a cluster: name one, as in agent maintenance on shop --hold 20s")
	}
	for i, network := range m.Allow {
		if network != "" && network.Prefix().Bits() == 0 {
			c.notice(fmt.Sprintf("allow[%d]", i), "contains all addresses, so no requests are refused")
		}
	}
	if now := time.Now(); m.Enabled && !m.Until.IsZero() && !now.Before(m.Until.Time) {
		c.notice("until", "is in the past, so no requests are refused: it is %s on this node", now.UTC().Format(time.RFC3339))
	}
}

// IsOn reports whether the maintenance applies at a time.
func (m Maintenance) IsOn(now time.Time) bool {
	return m.Enabled && !m.From.After(now) && (m.Until.IsZero() || m.Until.After(now))
}

// IsAhead reports whether the maintenance is planned, and has not begun at a time.
func (m Maintenance) IsAhead(now time.Time) bool { return m.Enabled && m.From.After(now) }
