package api

import (
	"context"
	"errors"
	"net/http"

	"grapevine/agent/access"
	"grapevine/agent/events"
)

// WebhookTest is the body of POST /v1/events/test.
type WebhookTest struct {
	Webhook string `json:"webhook" doc:"name of a webhook in gateway/config/events"`
}

// WebhookTestResult is the response to POST /v1/events/test.
type WebhookTestResult struct {
	ID    string `json:"id" doc:"id of the test event"`
	Node  string `json:"node" doc:"name of the node that sent it"`
	Error string `json:"error,omitempty" doc:"why it was not accepted; absent: the webhook has accepted it"`
}

func eventOperations(a *API) []operation {
	return []operation{
		{
			name: "listEvents", method: http.MethodGet, path: "/v1/events", serve: a.listEvents,
			role: access.RoleRead, scope: allKeys,
			summary: "The events of the cluster",
			text: "Lists when problems began and ended. This needs no quorum. To follow the events, repeat the request with the version of " +
				"the last response, and skip the ids that were in that response.",
			params: []param{{name: "version", text: "wait until the list has another version; at the timeout, the response has the unchanged list"}, timeoutParam},
			answers: []answer{
				{status: 200, text: "the events", document: events.EventList{}},
				{status: 502, text: "node_unreachable: this node does not store the events, and can't reach a node that does", document: Problem{}},
			},
		},
		{
			name: "testWebhook", gateway: true, method: http.MethodPost, path: "/v1/events/test", serve: a.testWebhook,
			role: access.RoleWrite, scope: allKeys,
			summary: "Send a test event to a webhook",
			text:    "The node that answers makes one attempt. The event has the kind test, and is not recorded.",
			params:  []param{timeoutParam},
			body:    &body{types: []string{typeJSON}, document: WebhookTest{}, limit: maxSmallBody},
			answers: []answer{
				{status: 200, text: "the result of the attempt", document: WebhookTestResult{}},
				badRequest,
				{status: 404, text: "not_found: there is no such webhook", document: Problem{}},
			},
		},
	}
}

func (a *API) listEvents(c *call) error {
	if a.Events == nil {
		return codeUnreachable.errorf("%v", events.ErrUnavailable)
	}
	return a.ask(c, func(ctx context.Context) (any, error) {
		ctx, cancel := a.host.untilClosed(ctx)
		defer cancel(nil)
		list, err := a.Events.List(ctx, c.query["version"])
		if err != nil {
			return nil, codeUnreachable.errorf("%v", err)
		}
		return list, nil
	})
}

func (a *API) testWebhook(c *call) error {
	var doc WebhookTest
	if err := c.document(maxSmallBody, &doc); err != nil {
		return err
	}
	notFound := codeNotFound.errorf("webhook %.80q: %v", doc.Webhook, events.ErrNoWebhook)
	switch {
	case doc.Webhook == "":
		return codeBadRequest.errorf("webhook: is missing")
	case a.Events == nil:
		return notFound
	}
	return a.ask(c, func(ctx context.Context) (any, error) {
		e, err := a.Events.Test(ctx, doc.Webhook)
		result := WebhookTestResult{ID: e.ID, Node: e.Reporter}
		switch {
		case errors.Is(err, events.ErrNoWebhook):
			return nil, notFound
		case errors.Is(err, context.DeadlineExceeded):
			result.Error = "no response in time"
		case err != nil:
			result.Error = err.Error()
		}
		return result, nil
	})
}
