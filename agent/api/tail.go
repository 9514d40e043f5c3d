package api

import (
	"errors"
	"net/http"
	"strconv"

	"grapevine/agent/access"
	"grapevine/internal/feature/tail"
)

// tailOperations returns the operations of the API. Without a collector, they are refused.
func tailOperations(collector *tail.Collector) []operation {
	filters := func(more ...param) []param {
		return append([]param{
			{name: "route", text: "only requests of the route with this id"},
			{name: "status", text: "only responses with this status, such as 503, or of this class, such as 5xx"},
			{name: "client", text: "only requests from this address or CIDR range"},
			{name: "id", text: "only requests with this correlation id"},
		}, more...)
	}
	return []operation{{
		name: "tail", method: http.MethodGet, path: "/v1/tail", serve: func(c *call) error { return followTail(c, collector) }, endless: true,
		role: access.RoleRead, scope: allKeys,
		summary: "Live requests of all nodes",
		text: "Server-sent events named report, about two a second, whose data is like the response of /v1/failures. The first one says that the " +
			"nodes are watching. Each node filters its requests, and then takes a random sample of up to 100 for each report.",
		params: filters(),
		answers: []answer{
			{status: 200, text: "the stream", media: "text/event-stream"},
			badRequest,
			{status: 409, text: "refused: 8 clients already watch through this node", document: Problem{}},
		},
	}, {
		name: "failures", method: http.MethodGet, path: "/v1/failures", serve: func(c *call) error { return failures(c, collector) },
		role: access.RoleRead, scope: allKeys,
		summary: "Recent failures of all nodes",
		text: "Lists the gateway's own errors and the backends' responses with a status 5xx, which each node keeps in memory. The response " +
			"comes within three seconds.",
		params:  filters(param{name: "limit", text: "how many of the newest to list, up to 500, which is the default"}),
		answers: []answer{{status: 200, text: "the failures", document: tail.Report{}}, badRequest},
	}}
}

func tailFilter(c *call, collector *tail.Collector) (tail.Filter, error) {
	f := tail.Filter{Route: c.query["route"], Status: c.query["status"], Client: c.query["client"], ID: c.query["id"]}
	f.ShowVariables = c.seesVariables()
	if err := f.Check(); err != nil {
		return f, codeBadRequest.errorf("%v", err)
	}
	if collector == nil {
		return f, codeRefused.errorf("node %q collects no requests", c.node.name())
	}
	return f, nil
}

func failures(c *call, collector *tail.Collector) error {
	filter, err := tailFilter(c, collector)
	if err != nil {
		return err
	}
	limit := tail.MaxLimit
	if text, given := c.query["limit"]; given {
		if limit, err = strconv.Atoi(text); err != nil || limit < 1 || limit > tail.MaxLimit {
			return codeBadRequest.errorf("limit %.40q: must be a number from 1 to %d", text, tail.MaxLimit)
		}
	}
	c.answer(http.StatusOK, collector.Recent(c.r.Context(), tailNodes(c), filter, limit))
	return nil
}

func followTail(c *call, collector *tail.Collector) error {
	filter, err := tailFilter(c, collector)
	if err != nil {
		return err
	}
	if c.r.Method == http.MethodHead {
		c.w.Header().Set("Content-Type", "text/event-stream")
		return nil
	}
	ctx, cancel := c.node.untilClosed(c.r.Context())
	defer cancel(nil)
	s, connected := eventStream{w: c.w}, false
	err = collector.Follow(ctx, func() []tail.Node { return tailNodes(c) }, filter, func(r tail.Report) error {
		if !connected {
			s.connect()
			connected = true
		}
		if v := c.hiddenVariables(); v != nil { // for older nodes, which hide nothing but often have the same variables
			for _, record := range r.Requests {
				record.Hide(v.replacer.Replace)
			}
		}
		s.event("report", "", r)
		return s.flush()
	})
	if errors.Is(err, tail.ErrFollowers) {
		return codeRefused.errorf("%v", err)
	}
	return err
}

func tailNodes(c *call) (nodes []tail.Node) {
	for _, m := range c.node.gateways() {
		node := tail.Node{ID: m.id, Name: m.name}
		if !m.alive { // a suspect node would probably delay the response
			node.Problem = "the node is " + m.status
		}
		nodes = append(nodes, node)
	}
	return nodes
}
