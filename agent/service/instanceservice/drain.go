package instanceservice

import (
	"cmp"
	"time"

	"grapevine/agent/announcing"
	"grapevine/agent/operation"
	"grapevine/gateway/plan"
	"grapevine/gateway/spec"
	"grapevine/kv"
)

// operatorDrain is the default time limit of an operator's drain.
const operatorDrain = 30 * time.Second

// DrainResult is the response to POST /v1/instances/{route}/{instance}/drain.
type DrainResult struct {
	announcing.Handshake
	Notices []spec.Fault `json:"notices,omitempty" doc:"present if the service is left without a usable instance"`
}

// Undrained names an instance whose drain was undone. It is part of an UndrainResult.
type Undrained struct {
	Route    string `json:"route" doc:"the route"`
	Instance string `json:"instance" doc:"the instance, which no longer drains"`
}

// UndrainResult is the response to DELETE /v1/instances/{route}/{instance}/drain.
type UndrainResult struct {
	Undrained
	Unreachable []string     `json:"unreachable,omitempty" doc:"the names of the nodes that seem to be dead; they learn of the change when they return"`
	Notices     []spec.Fault `json:"notices,omitempty" doc:"present if the instance still gets no requests, with the reason"`
}

func (h *Handler) drainInstance(c *operation.Call) error {
	if err := h.checkNotConfigured(c, plan.StatusDraining); err != nil {
		return err
	}
	return h.atOwner(c, nil, func(c *operation.Call, key kv.Key) error {
		ctx, cancel := c.WithTimeout(operatorDrain)
		defer cancel()
		handshake, err := h.Leases.Drain(ctx, key, "by "+cmp.Or(c.Author(), "an operator"))
		return c.Result(DrainResult{handshake, h.noOtherInstance(c, key, "undrain %s")}, err)
	})
}

func (h *Handler) undrainInstance(c *operation.Call) error {
	if err := h.checkNotConfigured(c, "healthy"); err != nil {
		return err
	}
	return h.atOwner(c, nil, func(c *operation.Call, key kv.Key) error {
		if err := h.Leases.Undrain(key); err != nil {
			return err
		}
		result := UndrainResult{Undrained: Undrained{Route: c.Named[0], Instance: c.Named[1]}, Unreachable: h.Members.DeadNodes("")}
		if problem := h.whyUnused(c, key); problem != "" {
			result.Notices = []spec.Fault{{Key: string(key), Problem: problem}}
		}
		return c.OK(result)
	})
}
