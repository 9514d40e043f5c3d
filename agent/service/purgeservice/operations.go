package purgeservice

import (
	"slices"
	"strings"
	"time"

	"grapevine/agent/apitoken"
	"grapevine/agent/operation"
	"grapevine/gateway/httpcache/purge"
	"grapevine/gateway/spec"
)

// Purged is the response to POST /v1/cache/purge.
type Purged struct {
	purge.Purge
	Applied operation.Applied `json:"applied" doc:"the nodes that have removed the responses"`
}

// PurgeCache is the endpoint of this feature.
var PurgeCache = operation.Post("purgeCache", "/v1/cache/purge", apitoken.RoleWrite, operation.TeamsOwn)

// Operations returns the operations of the API. Without a spreader, they are refused.
func Operations(spreader *purge.Spreader) []operation.Operation {
	return []operation.Operation{{
		Endpoint: PurgeCache, Serve: func(c *operation.Call) error { return purgeCache(c, spreader) },
		Summary: "Remove responses from the cache of all nodes",
		Text: "The body has exactly one field. A purge is no change of the store: it needs no leader, and has no revision. Nodes that are cut off apply it when they reconnect. " +
			"A token with hosts or paths removes only the responses of its own routes.",
		Params: operation.WriteParamsWithout("dryRun", "message"),
		Body:   operation.SmallBody(purge.Purge{}),
		Responses: []operation.Response{
			{Status: 200, Text: "the requested nodes have applied it", Document: Purged{}},
			{Status: 202, Text: "not all requested nodes have applied it yet", Document: Purged{}},
			operation.Fails(400, "bad_request: the body or a parameter is not valid, or the route doesn't exist"),
		},
	}}
}

func purgeCache(c *operation.Call, spreader *purge.Spreader) error {
	var p purge.Purge
	if err := c.Document(operation.MaxSmallBody, &p); err != nil {
		return err
	}
	share, err := c.Share()
	if err != nil {
		return err
	}
	if err := limitToOwnRoutes(c, &p); err != nil {
		return err
	}
	if err := p.Check(); err != nil {
		return operation.CodeBadRequest.Errorf("%v", err)
	}
	if spreader == nil {
		return operation.CodeBadRequest.Errorf("this node can't purge the cache")
	}
	if err := checkPurgedRoute(c, strings.ToLower(p.Route)); err != nil {
		return err
	}
	c.Audited = true
	c.Node.Logger.Info("audit: cache purged", "by", c.Author(), "what", p.String())
	ctx, cancel := c.WithTimeout(c.Node.WaitBound)
	defer cancel()
	enough := func(r purge.Receipt) bool { return share == operation.Local || r.Nodes >= share.Of(r.Of) }
	began := time.Now()
	r := spreader.Purge(ctx, p, enough)
	w := operation.WriteResult{Waited: true, Reached: enough(r), Applied: operation.Applied{Nodes: 1, Of: max(1, r.Of), Ms: time.Since(began).Milliseconds(), NoGateway: c.Node.Table() == nil}}
	if share != operation.Local {
		w.Applied.Nodes, w.Applied.Slowest, w.Applied.Missing = r.Nodes, r.Slowest, r.Missing
	}
	if share != operation.Local && share != operation.Nobody {
		w.Applied.Unreachable = r.Unreachable
	}
	c.Answer(w.Status(), Purged{p, w.Applied})
	return nil
}

// limitToOwnRoutes keeps the purge of a team from removing the responses of other routes, which can have the same URLs
// and tags.
func limitToOwnRoutes(c *operation.Call, p *purge.Purge) error {
	if p.Route != "" {
		return c.CoversRoute(p.Route)
	}
	p.Only = c.Scope().Routes()
	return nil
}

// checkPurgedRoute refuses an unknown route, because the purge would silently have no effect.
func checkPurgedRoute(c *operation.Call, id string) error {
	table := c.Node.Table()
	if id == "" || table == nil {
		return nil
	}
	own := operation.Only(table.RouteIDs(), c.OwnsRoute)
	if slices.Contains(own, id) {
		return nil
	}
	return operation.CodeBadRequest.Errorf("route %.80q: this node has no such route%s", id, spec.DidYouMean(id, slices.Values(own)))
}
