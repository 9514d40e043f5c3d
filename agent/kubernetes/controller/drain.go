package controller

import (
	"slices"

	"grapevine/agent/service/gatewaynode"
	"grapevine/kv"
)

// yields reports whether this node should give up the controller: it is drained, and a node that is not drained can run the
// controller.
func yields(n *gatewaynode.Node) bool {
	return n.IsDrained(n.ID) && anyState(n.Store.View(), func(node string, s state) bool { return s.Problem == "" && !n.IsDrained(node) })
}

// MustYield reports whether this node should give up the controller, but is still running it. A drain waits until that is false.
func MustYield(n *gatewaynode.Node) bool {
	return yields(n) && anyState(n.Store.View(), func(node string, s state) bool { return node == n.ID && s.Working })
}

// Needs reports whether the controller depends on the node with this id: that node has it switched on, and none of the nodes in
// others can run it.
func Needs(view kv.View, id string, others []string) bool {
	runs := anyState(view, func(node string, _ state) bool { return node == id })
	return runs && !anyState(view, func(node string, s state) bool { return s.Problem == "" && slices.Contains(others, node) })
}

// anyState reports whether matches is true for the published state of any node that has the controller switched on.
func anyState(view kv.View, matches func(node string, s state) bool) bool {
	for node, s := range states(view) {
		if matches(string(node), s) {
			return true
		}
	}
	return false
}
