package api_test

import (
	"time"

	"grapevine/agent/api"
	"grapevine/gateway"
	"grapevine/gateway/spec"
	"grapevine/internal/feature/revocation"
	"grapevine/kv"
)

// These types are aliases, whose fields and methods apidiff can't compare with those of the releases. Programs use them by name.
var _ = []any{
	api.Problem{Type: "", Title: "", Status: 0, Detail: "", Code: "", Key: "", Faults: []spec.Fault{}, Rev: "", File: "", Prefixes: []string{}, NothingWritten: false},
	api.Applied{Nodes: 0, Of: 0, Ms: int64(0), Slowest: "", Missing: []string{}, NoGateway: false},
	api.Purged{Purge: gateway.Purge{URL: "", Prefix: "", Route: "", Tag: ""}, Applied: api.Applied{}},
	api.Rollout{
		ID: "", Rev: "", By: "", Message: "", Deadline: time.Time{}, Keys: []kv.Key{}, Nodes: nil, Baseline: nil, Manual: false,
		PeriodMs: int64(0), MeasuredMs: int64(0), Comparisons: nil, Problem: "", Outcome: nil,
	},
	api.RolloutStatus{Rev: "", Running: &api.Rollout{}, Hidden: false, Outcomes: nil, Applied: &api.Applied{}},
	api.RolloutEnded{ID: "", Rev: "", Keys: []kv.Key{}, Applied: api.Applied{}, DryRun: false, Notices: []spec.Fault{}},
	api.RevocationRequest{Subject: "", SessionID: "", TokenID: "", Provider: "", TTL: ""},
	api.RevocationList{Revocations: []api.Revocation{{Entry: revocation.Entry{}, By: ""}}},
	api.NewRevocation{Revocation: api.Revocation{}, Rev: "", Applied: api.Applied{}},
	[]func(api.Share) string{api.Share.String},
	[]func(api.Share, int) int{api.Share.Of},
}
