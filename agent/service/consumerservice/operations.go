// Package consumerservice offers consumers and their usage in the API.
package consumerservice

import (
	"context"
	"math"
	"slices"
	"strconv"
	"strings"

	"grapevine/agent/apitoken"
	"grapevine/agent/operation"
)

// The endpoints of this feature. Their handlers check the prefixes of a token against the keys of the consumers.
var (
	ListConsumers  = operation.Get("listConsumers", "/v1/consumers", apitoken.RoleRead, operation.KeysInBody)
	GetConsumer    = operation.Get("getConsumer", "/v1/consumers/{name}", apitoken.RoleRead, operation.KeysInBody)
	RevokeConsumer = operation.Post("revokeConsumer", "/v1/consumers/{name}/revoke", apitoken.RoleWrite, operation.KeysInBody)
	ResetConsumer  = operation.Post("resetConsumer", "/v1/consumers/{name}/reset", apitoken.RoleWrite, operation.KeysInBody)
	ListUsage      = operation.Get("listUsage", "/v1/usage", apitoken.RoleRead, operation.KeysInBody)
)

// Reset resets the quotas of a consumer on all nodes, and returns the number of requests that no longer count.
type Reset func(ctx context.Context, consumer string) (forgiven int64, applied operation.Applied)

// Operations returns the operations of the API. If reset is nil, resets are refused.
func Operations(reset Reset, lacking Lacking) []operation.Operation {
	selection := []operation.Param{
		{Name: "search", Text: "only those whose name contains this text, ignoring case"},
		{Name: "limit", Text: "how many to list; default: all"},
	}
	nothing := operation.SmallBody(operation.Nothing{})
	unknown := operation.Fails(404, "not_found: there is no such consumer")
	return []operation.Operation{{
		Endpoint: ListConsumers, Serve: listConsumers, NeedsGateway: true,
		Summary:   "The consumers of the store and of the node's files",
		Params:    selection,
		Responses: operation.Responses(ConsumerList{}, "the consumers, by name", operation.BadRequest),
	}, {
		Endpoint: GetConsumer, Serve: getConsumer, NeedsGateway: true,
		Summary:   "One consumer, with its usage",
		Responses: operation.Responses(ConsumerDetails{}, "the consumer", unknown),
	}, {
		Endpoint: RevokeConsumer, Serve: revokeConsumer, NeedsGateway: true,
		Summary: "Remove the API keys and the password of a consumer",
		Text:    "Its other fields and its usage stay. A consumer of a configuration file is copied to the store first, and no longer read from the file.",
		Params:  operation.WriteParamsWithout("dryRun"),
		Body:    nothing,
		Responses: operation.ChangeResponses(RevokedConsumer{}, "the consumer has no credentials", unknown,
			operation.Response{Status: 202, Text: "it is stored, but not all requested nodes serve it yet", Document: RevokedConsumer{}}),
	}, {
		Endpoint: ResetConsumer, Serve: func(c *operation.Call) error { return resetConsumer(c, reset) }, NeedsGateway: true,
		Summary: "Renew the quotas of a consumer for the current period",
		Text:    "A reset is no change of the store: it needs no leader, and has no revision. Nodes that are cut off apply it when they reconnect.",
		Params:  operation.OnlyTimeout,
		Body:    nothing,
		Responses: []operation.Response{
			{Status: 200, Text: "all living nodes have applied it", Document: QuotaReset{}},
			{Status: 202, Text: "not all living nodes have applied it yet", Document: QuotaReset{}},
			unknown,
		},
	}, {
		Endpoint: ListUsage, Serve: func(c *operation.Call) error { return listUsage(c, lacking) }, NeedsGateway: true,
		Summary: "The requests of each consumer in the current and the previous period",
		Text: "Only quotas count requests. The counts cover all nodes, as far as this node has received them. If it may lack some, " +
			"the header " + IncompleteHeader + " names their nodes, also for CSV.",
		Params: slices.Concat(selection, []operation.Param{
			operation.Switch("all", "also list users, tenants, routes and quotas with by=all"),
			{Name: "order", Text: "name, which is the default, or used: the largest share of a quota first", Values: []string{"name", "used"}},
			{Name: "format", Text: "json, which is the default, or csv", Values: []string{"json", "csv"}},
		}),
		Responses: operation.Responses(UsageList{}, "a row for each caller and quota; text/csv with format=csv", operation.BadRequest),
	}}
}

// selection is what the parameters search and limit select.
type selection struct {
	search string // in lower case
	limit  int
}

// selectionOf also checks that the client may read the keys under a prefix.
func selectionOf(c *operation.Call, prefix string) (s selection, err error) {
	s = selection{strings.ToLower(c.Query["search"]), math.MaxInt}
	if text, given := c.Query["limit"]; given {
		s.limit, err = strconv.Atoi(text)
		if err != nil || s.limit < 1 {
			return s, operation.CodeBadRequest.Errorf("limit %.40q: must be a number from 1 on", text)
		}
	}
	return s, c.Covers(prefix)
}

func (s selection) matches(name string) bool {
	return s.search == "" || strings.Contains(strings.ToLower(name), s.search)
}
