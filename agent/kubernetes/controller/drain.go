package controller

import (
	"slices"

	"grapevine/agent/service"
	"grapevine/kv"
)

// yields reports whether this node is drained, and one that is not can run the controller.
func yields(n *service.Node) bool {
	return n.IsDrained(n.ID) && anyState(n.Store.View(), func(node string, s state) bool { return s.Problem == "" && !n.IsDrained(node) })
}

// MustYield reports whether this node is drained, and still does the work that another one is about to take.
func MustYield(n *service.Node) bool {
	return yields(n) && anyState(n.Store.View(), func(node string, s state) bool { return node == n.ID && s.Working })
}

// Needs reports whether a node runs the controller, and none of some others can.
func Needs(view kv.View, id string, others []string) bool {
	runs := anyState(view, func(node string, _ state) bool { return node == id })
	return runs && !anyState(view, func(node string, s state) bool { return s.Problem == "" && slices.Contains(others, node) })
}

func anyState(view kv.View, matches func(node string, s state) bool) bool {
	for node, s := range states(view) {
		if matches(string(node), s) {
			return true
		}
	}
	return false
}
