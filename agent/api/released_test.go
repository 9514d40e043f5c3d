package api_test

import (
	"time"

	"grapevine/gateway"
	"grapevine/gateway/spec"
	"grapevine/internal/feature/purge/purgeservice"
	"grapevine/internal/feature/revocation"
	"grapevine/internal/feature/revocation/revocationservice"
	"grapevine/internal/feature/rollout/rolloutservice"
	"grapevine/internal/operation"
	"grapevine/kv"
)

// These types are aliases, whose fields and methods apidiff can't compare with those of the releases. Programs use them by name.
var _ = []any{
	operation.Problem{Type: "", Title: "", Status: 0, Detail: "", Code: "", Key: "", Faults: []spec.Fault{}, Rev: "", File: "", Prefixes: []string{}, NothingWritten: false},
	operation.Applied{Nodes: 0, Of: 0, Ms: int64(0), Slowest: "", Missing: []string{}, NoGateway: false},
	purgeservice.Purged{Purge: gateway.Purge{URL: "", Prefix: "", Route: "", Tag: ""}, Applied: operation.Applied{}},
	rolloutservice.Rollout{
		ID: "", Rev: "", By: "", Message: "", Deadline: time.Time{}, Keys: []kv.Key{}, Nodes: nil, Baseline: nil, Manual: false,
		PeriodMs: int64(0), MeasuredMs: int64(0), Comparisons: nil, Problem: "", Outcome: nil,
	},
	rolloutservice.RolloutStatus{Rev: "", Running: &rolloutservice.Rollout{}, Hidden: false, Outcomes: nil, Applied: &operation.Applied{}},
	rolloutservice.RolloutEnded{ID: "", Rev: "", Keys: []kv.Key{}, Applied: operation.Applied{}, DryRun: false, Notices: []spec.Fault{}},
	revocationservice.RevocationRequest{Subject: "", SessionID: "", TokenID: "", Provider: "", TTL: ""},
	revocationservice.RevocationList{Revocations: []revocationservice.Revocation{{Entry: revocation.Entry{}, By: ""}}},
	revocationservice.NewRevocation{Revocation: revocationservice.Revocation{}, Rev: "", Applied: operation.Applied{}},
	[]func(operation.Share) string{operation.Share.String},
	[]func(operation.Share, int) int{operation.Share.Of},
}
