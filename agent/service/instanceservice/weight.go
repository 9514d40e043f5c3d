package instanceservice

import (
	"grapevine/agent/operation"
	"grapevine/agent/operation/endpoint"
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/kv"
)

// InstanceWeight is the body of PUT /v1/instances/{route}/{instance}/weight.
type InstanceWeight struct {
	Weight *int `json:"weight,omitempty" doc:"the instance's share of the requests relative to the others, from 0 to 1000000; required in a request; absent in a response: the announced weight applies"`
}

// WeightResult is the response to it.
type WeightResult struct {
	InstanceWeight
	Unreachable []string     `json:"unreachable,omitempty" doc:"the names of the nodes that seem to be dead; they learn of the change when they return"`
	Notices     []spec.Fault `json:"notices,omitempty" doc:"present if the service is left without a usable instance, or if keys depend on a prefix on which its instances disagree"`
}

var weightBody = operation.SmallBody(InstanceWeight{})

func weightOperations(h *Handler) []operation.Operation {
	return []operation.Operation{
		{
			Endpoint: endpoint.SetInstanceWeight, Serve: h.setWeight,
			Summary: "Set the weight of an instance",
			Text: "Any node accepts the request and passes it to the node where the instance is announced, which tells all others. The weight replaces " +
				"the announced one until this is undone or the instance is gone, even if the agent restarts.",
			Params: operation.OnlyTimeout, Body: weightBody,
			Responses: operation.Responses(
				WeightResult{}, "the weight is set", operation.BadRequest, noSuchInstance, operation.Unreachable,
			),
		},
		{
			Endpoint: endpoint.ResetInstanceWeight, Serve: h.resetWeight,
			Summary: "Return to the weight that an instance announces",
			Params:  operation.OnlyTimeout,
			Responses: operation.Responses(
				WeightResult{}, "the announced weight applies", operation.BadRequest, noSuchInstance, operation.Unreachable,
			),
		},
	}
}

func (h *Handler) setWeight(c *operation.Call) error {
	return h.atOwner(c, weightBody, func(c *operation.Call, key kv.Key) error {
		var asked InstanceWeight
		if err := c.Document(weightBody.Limit, &asked); err != nil {
			return err
		}
		if asked.Weight == nil {
			return operation.CodeBadRequest.Errorf("weight: is missing; DELETE returns to the announced weight")
		}
		return h.answerWeight(c, key, asked)
	})
}

func (h *Handler) resetWeight(c *operation.Call) error {
	return h.atOwner(c, nil, func(c *operation.Call, key kv.Key) error { return h.answerWeight(c, key, InstanceWeight{}) })
}

func (h *Handler) answerWeight(c *operation.Call, key kv.Key, w InstanceWeight) error {
	err := h.Leases.SetWeight(key, w.Weight)
	result := WeightResult{InstanceWeight: w, Unreachable: h.Members.DeadNodes("")}
	if w.Weight != nil && *w.Weight == 0 {
		result.Notices = h.noOtherInstance(c, key, "weight %s reset")
	}
	if h.Gateway != nil {
		table := h.Gateway.Table()
		notices := table.Plan().PrefixNotice(plan.IDOf(plan.ServiceKey(key)))
		result.Notices = append(result.Notices, operation.OwnFaults(c, notices)...)
	}
	return c.Result(result, err)
}
