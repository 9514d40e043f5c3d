package gatewayapi

import (
	"cmp"
	"slices"

	"grapevine/gateway/spec"
)

// Controller implements kuberoutes.Class.
func (c *gatewayClass) Controller() string { return c.Spec.ControllerName }

// classProblem returns why a class and its Gateways are not accepted.
func (t *translation) classProblem(c *gatewayClass) problem {
	return cmp.Or(problemIf("InvalidParameters", t.Misbound(c)), c.problem())
}

// problemIf returns no problem if the message is empty.
func problemIf(reason, message string) problem {
	if message == "" {
		return problem{}
	}
	return problem{reason, message}
}

// unopened returns a problem if the Service of the class leads to a listener that no node has.
func (t *translation) unopened() problem {
	for _, name := range slices.Concat(t.Binding.Listeners[spec.ListenerHTTP], t.Binding.Listeners[spec.ListenerHTTPS]) {
		if t.Listening != nil && !t.Listening(name) {
			return problemf("Pending", "No node has the listener %s, to which the Service %s leads: add it with --listener.", name, t.Binding.Service)
		}
	}
	return problem{}
}
