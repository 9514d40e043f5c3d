package consensus

import (
	"grapevine/kv"
)

// Check validates the view that a write would create. current is the view that it would replace. An error
// refuses the write, and is returned to the proposer unchanged.
type Check func(current, candidate kv.View) error

// Amend lets the leader replace the operations and the message of a write that has passed the Check. ops are the
// branch of the transaction that has led from current to candidate. If the result is nil, the write stays as it is. An
// error refuses the write, like an error of a Check.
type Amend func(c kv.Commit, ops []kv.Op, current, candidate kv.View) (*Amendment, error)

// Amendment is what a write does instead. It is not checked again.
type Amendment struct {
	Ops     []kv.Op
	Message string
}
