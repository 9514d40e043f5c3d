package spec

import (
	"errors"
	"slices"
	"strings"
	"time"
)

// Policy is a rate limit that routes refer to by name. Its key is gateway/policies/{name}.
type Policy struct {
	Meta
	Limit  int      `json:"limit" access:"none" required:"true" range:"1..1000000000" doc:"maximum number of requests of a caller in each window"`
	Window Duration `json:"window,omitzero" access:"none" range:"1s..24h" default:"1m" doc:"length of the window"`
	Burst  int      `json:"burst,omitzero" access:"none" range:"0..1000000000" doc:"if set, requests are admitted evenly over the window (token bucket), and this many at once after a pause; absent: all requests of a window can come at once"`
	By     RateBy   `json:"by,omitzero" access:"none" default:"client" doc:"what requests have in common that are counted together: client (its address), route, caller (the consumer, or the user of a provider or an authentication service, each counted separately; otherwise the client's address), tenant, header:NAME (the client's address if the header is absent), or all (all requests together)"`
	Scope  string   `json:"scope,omitzero" access:"none" enum:"node|cluster" default:"node" doc:"node: each node admits this many requests; cluster: all nodes together do; with burst, that needs by=route, by=tenant or by=all"`
}

// DefaultRateWindow is the default of Policy.Window.
const DefaultRateWindow = time.Minute

func (p *Policy) check(c *checks) {
	if p.Burst > p.Limit && p.Limit > 0 {
		c.notice("burst", "is larger than the limit: a caller can exceed the limit after each pause")
	}
	if p.CountsCallersTogether() && p.Burst > 0 && !c.failed("by") {
		c.fault("burst", "can't be combined with scope=cluster for clients, callers or headers: remove it, or set scope=node; to limit bursts too, use a second policy in rate of gateway/config/edge")
	}
}

// CountsCallersTogether reports whether the policy counts each client, caller or value of a header on all nodes.
func (p *Policy) CountsCallersTogether() bool {
	return p.Scope == "cluster" && !slices.Contains([]RateBy{"route", "tenant", "all"}, p.By)
}

// RateBy is the part of a request that determines which requests are counted together.
type RateBy string

// UnmarshalText parses client, route, caller, tenant, all or header:NAME.
func (b *RateBy) UnmarshalText(text []byte) error {
	name, header := strings.CutPrefix(string(text), "header:")
	switch string(text) {
	case "client", "route", "caller", "tenant", "all":
	default:
		if !header || !tokenSyntax.MatchString(name) {
			return errors.New("must be client, route, caller, tenant, all or header:NAME")
		}
	}
	*b = RateBy(text)
	return nil
}

func (RateBy) pattern() string { return `^(client|route|caller|tenant|all|header:.+)$` }
