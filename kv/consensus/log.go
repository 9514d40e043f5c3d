package consensus

import (
	"context"

	"grapevine/kv"
)

// Log puts operators' writes into one order. A Result without Succeeded and without an error means that the
// transaction's compares failed.
type Log interface {
	// Propose returns when the write is durable and in the store, or refused. ctx's error means it was not
	// tried.
	Propose(ctx context.Context, t kv.Txn) (kv.Result, error)
	// Trial does the same as Propose but writes nothing. Its Result is what Propose would return.
	Trial(ctx context.Context, t kv.Txn) (kv.Result, error)
}

// Check validates the view that a write would create. current is the view that it would replace. An error
// refuses the write, and is returned to the proposer unchanged.
type Check func(current, candidate kv.View) error

// Amend lets the leader replace the operations and the message of a write that has passed the Check. ops are the
// branch of the transaction that has led from current to candidate. If the result is nil, the write stays as it is. An
// error refuses the write, like that of a Check.
type Amend func(c kv.Commit, ops []kv.Op, current, candidate kv.View) (*Amendment, error)

// Amendment is what a write does instead. It is not checked again.
type Amendment struct {
	Ops     []kv.Op
	Message string
}
