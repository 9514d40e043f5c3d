package tailservice

import (
	"errors"
	"net/http"
	"strconv"
	"strings"

	"grapevine/agent/apitoken"
	"grapevine/agent/operation"
	"grapevine/gateway/telemetry/tail"
)

// The endpoints of this feature.
var (
	Tail     = operation.Get("tail", "/v1/tail", apitoken.RoleRead, operation.TeamsOwn)
	Failures = operation.Get("failures", "/v1/failures", apitoken.RoleRead, operation.TeamsOwn)
)

// Operations returns the operations of the API. Without a collector, they are refused.
func Operations(collector *tail.Collector) []operation.Operation {
	filters := func(more ...operation.Param) []operation.Param {
		return append([]operation.Param{
			{Name: "route", Text: "only requests of the route with this id"},
			{Name: "status", Text: "only responses with this status, such as 503, or of this class, such as 5xx"},
			{Name: "client", Text: "only requests from this address or CIDR range"},
			{Name: "consumer", Text: "only requests of the consumer with this name"},
			{Name: "id", Text: "only requests with this correlation id"},
		}, more...)
	}
	return []operation.Operation{{
		Endpoint: Tail, Serve: func(c *operation.Call) error { return followTail(c, collector) }, Endless: true,
		Summary: "Live requests of all nodes",
		Text: "Server-sent events named report, about two a second, whose data is like the response of /v1/failures. The first one says that the " +
			"nodes are watching. Each node filters its requests, and then takes a random sample of up to 100 for each report.",
		Params: filters(),
		Responses: []operation.Response{
			{Status: 200, Text: "the stream", Media: "text/event-stream", Events: []any{tail.Report{}}},
			operation.BadRequest,
			operation.Fails(409, "refused: 8 clients already watch through this node"),
		},
	}, {
		Endpoint: Failures, Serve: func(c *operation.Call) error { return failures(c, collector) },
		Summary: "Recent failures of all nodes",
		Text: "Lists the gateway's own errors and the backends' responses with a status 5xx, which each node keeps in memory. The response " +
			"comes within three seconds.",
		Params: filters(
			operation.Param{Name: "since", Text: "only failures within this duration, such as 10m, or from this time on, as in RFC 3339"},
			operation.Param{Name: "limit", Text: "how many of the newest to list, up to 500, which is the default"},
		),
		Responses: operation.Responses(tail.Report{}, "the failures", operation.BadRequest),
	}}
}

func tailFilter(c *operation.Call, collector *tail.Collector) (tail.Filter, error) {
	f := tail.Filter{Route: strings.ToLower(c.Query["route"]), Status: c.Query["status"], Client: c.Query["client"], ID: c.Query["id"]}
	f.Consumer, f.Since = c.Query["consumer"], c.Query["since"]
	f.ShowVariables = c.SeesVariables()
	f.Only = c.Scope().Routes()
	if err := f.Check(); err != nil {
		return f, operation.CodeBadRequest.Errorf("%v", err)
	}
	if f.Route != "" {
		if err := c.CoversRoute(f.Route); err != nil {
			return f, err
		}
	}
	if collector == nil {
		return f, operation.CodeRefused.Errorf("node %q collects no requests", c.Node.Name())
	}
	return f, nil
}

func failures(c *operation.Call, collector *tail.Collector) error {
	filter, err := tailFilter(c, collector)
	if err != nil {
		return err
	}
	limit := tail.MaxLimit
	if text, given := c.Query["limit"]; given {
		if limit, err = strconv.Atoi(text); err != nil || limit < 1 || limit > tail.MaxLimit {
			return operation.CodeBadRequest.Errorf("limit %.40q: must be a number from 1 to %d", text, tail.MaxLimit)
		}
	}
	return c.OK(ownRequests(c, collector.Recent(c.R.Context(), tailNodes(c), filter, limit)))
}

func followTail(c *operation.Call, collector *tail.Collector) error {
	filter, err := tailFilter(c, collector)
	if err != nil {
		return err
	}
	if c.R.Method == http.MethodHead {
		c.W.Header().Set("Content-Type", "text/event-stream")
		return nil
	}
	ctx, cancel := c.Node.UntilClosed(c.R.Context())
	defer cancel(nil)
	s, connected := operation.EventStream{W: c.W}, false
	err = collector.Follow(ctx, func() []tail.Node { return tailNodes(c) }, filter, func(r tail.Report) error {
		if !connected {
			s.Connect()
			connected = true
		}
		for _, record := range r.Requests {
			record.Hide(c.Hide) // another node hides only the values of its own variables
		}
		s.Event("report", "", ownRequests(c, r))
		return s.Flush()
	})
	if errors.Is(err, tail.ErrFollowers) {
		return operation.CodeRefused.Errorf("%v", err)
	}
	return err
}

// ownRequests applies OwnRecord to a report.
func ownRequests(c *operation.Call, r tail.Report) tail.Report {
	own := []*tail.Record{}
	for _, record := range r.Requests {
		if shown := OwnRecord(c, record); shown != nil {
			own = append(own, shown)
		}
	}
	r.Requests = own
	return r
}

// OwnRecord returns what the client may see of a request: nothing if it doesn't own the route, and nothing about another
// owner's cluster or access rules.
func OwnRecord(c *operation.Call, r *tail.Record) *tail.Record {
	if !c.OwnsRoute(r.Route) {
		return nil
	}
	ownsGuard := r.RestrictedBy == "" || c.OwnsRoute(r.RestrictedBy)
	if ownsGuard && (r.Cluster == "" || c.OwnsCluster(r.Cluster)) {
		return r
	}
	limited := *r
	limited.RestrictedBy = ""
	limited.Cluster = ""
	limited.Destination = ""
	limited.Cause = ""
	limited.Setting = ""
	return &limited
}

func tailNodes(c *operation.Call) (nodes []tail.Node) {
	for _, m := range c.Node.Gateways() {
		node := tail.Node{ID: m.ID, Name: m.Name}
		if !m.Alive { // a suspect node would probably delay the response
			node.Problem = "the node is " + m.Status
		}
		nodes = append(nodes, node)
	}
	return nodes
}
