// Package calls declares the calls between nodes that services respond to. Package cluster sends and serves them.
package calls

import (
	"encoding/json"

	"grapevine/agent/events"
	"grapevine/agent/jwks"
	"grapevine/agent/stats"
	"grapevine/internal/feature/purge"
	"grapevine/internal/feature/review"
	"grapevine/internal/feature/rollout"
	"grapevine/internal/feature/rollout/rolloutservice"
	"grapevine/internal/feature/tail"
	"grapevine/internal/feature/usage"
	"grapevine/internal/peer"
)

// LogoutToken is a provider's logout token that a read-only edge has received.
type LogoutToken struct {
	Provider string `json:"provider"`
	Token    string `json:"token"`
}

// Their paths and bodies are a format on the wire.
var (
	KeySet  = peer.Post[jwks.Question, jwks.Answer]("/node/keyset") // only the leader responds
	Stats   = peer.Post[stats.Request, stats.Report]("/node/stats")
	Tail    = peer.Post[tail.Request, tail.Batch]("/node/tail")
	Events  = peer.Post[events.Request, events.Response]("/node/events")
	Session = peer.Post[json.RawMessage, json.RawMessage]("/node/session") // package login defines the bodies
	Logout  = peer.Post[LogoutToken, peer.None]("/node/logout")            // from feature level 3

	Purges        = peer.Post[purge.Message, purge.Message]("/node/purges")
	Invalidations = peer.Post[purge.Batch, peer.None]("/node/invalidations") // from feature level 3

	Canary         = peer.Post[rollout.Question, rollout.Report]("/node/canary")
	CanaryProgress = peer.Get[rolloutservice.Progress]("/node/canary/progress")

	Review = peer.Post[review.Question, review.Answer]("/node/review") // of feature level 3

	Usage     = peer.Post[usage.Report, peer.None]("/node/usage")
	UsagePage = peer.Post[usage.Query, usage.Page]("/node/usage/page")
)
