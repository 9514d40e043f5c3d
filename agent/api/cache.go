package api

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strings"
	"time"

	"grapevine/agent/access"
	"grapevine/gateway"
	"grapevine/gateway/spec"
	"grapevine/internal/feature/purge"
)

// Purged is the response to POST /v1/cache/purge.
type Purged struct {
	purge.Purge
	Applied Applied `json:"applied" doc:"the nodes that have removed the responses"`
}

// cacheOperations returns the operations of the API. Without a spreader, they are refused.
func cacheOperations(spreader *purge.Spreader) []operation {
	return []operation{{
		name: "purgeCache", method: http.MethodPost, path: "/v1/cache/purge", serve: func(c *call) error { return purgeCache(c, spreader) },
		role: access.RoleWrite, scope: allKeys,
		summary: "Remove responses from the cache of all nodes",
		text:    "The body has exactly one field. A purge is no change of the store: it needs no leader, and has no revision. Nodes that are cut off apply it when they reconnect.",
		params:  slices.DeleteFunc(writeParams(), func(p param) bool { return p.name == "dryRun" || p.name == "message" }),
		body:    &body{types: []string{typeJSON}, document: purge.Purge{}, limit: maxSmallBody},
		answers: []answer{
			{status: 200, text: "the requested nodes have applied it", document: Purged{}},
			{status: 202, text: "not all requested nodes have applied it yet", document: Purged{}},
			{status: 400, text: "bad_request: the body or a parameter is not valid, or the route doesn't exist", document: Problem{}},
		},
	}}
}

func purgeCache(c *call, spreader *purge.Spreader) error {
	var p purge.Purge
	if err := c.document(maxSmallBody, &p); err != nil {
		return err
	}
	share, err := c.share()
	if err != nil {
		return err
	}
	if err := p.Check(); err != nil {
		return codeBadRequest.errorf("%v", err)
	}
	if spreader == nil {
		return codeBadRequest.errorf("this node can't purge the cache")
	}
	if err := checkPurgedRoute(c.node.table(), strings.ToLower(p.Route)); err != nil {
		return err
	}
	c.audited = true
	c.node.logger.Info("audit: cache purged", "by", c.author(), "what", p.String())
	ctx, cancel := context.WithTimeout(c.r.Context(), cmp.Or(c.timeout, c.node.waitBound))
	defer cancel()
	enough := func(r purge.Receipt) bool { return share == Local || r.Nodes >= share.Of(r.Of) }
	began := time.Now()
	r := spreader.Purge(ctx, p, enough)
	w := writeResult{waited: true, reached: enough(r), applied: Applied{Nodes: 1, Of: max(1, r.Of), Ms: time.Since(began).Milliseconds(), NoGateway: c.node.table() == nil}}
	if share != Local {
		w.applied.Nodes, w.applied.Slowest, w.applied.Missing = r.Nodes, r.Slowest, r.Missing
	}
	if share != Local && share != Nobody {
		w.applied.Unreachable = r.Unreachable
	}
	c.answer(w.status(), Purged{p, w.applied})
	return nil
}

// checkPurgedRoute refuses an unknown route, because the purge would silently have no effect.
func checkPurgedRoute(table *gateway.Table, id string) error {
	if id == "" || table == nil {
		return nil
	}
	routes := table.Routes()
	if slices.ContainsFunc(routes, func(r gateway.RouteStatus) bool { return r.ID == id }) {
		return nil
	}
	return codeBadRequest.errorf("route %.80q: this node has no such route%s", id, spec.DidYouMean(id, func(yield func(string) bool) {
		for i := 0; i < len(routes) && yield(routes[i].ID); i++ {
		}
	}))
}
