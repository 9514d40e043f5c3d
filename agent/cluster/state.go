package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"

	"grapevine/agent/nodeauth"
	"grapevine/kv"
)

// This file transfers a node's whole store to another node. A node that switches to another history first reads it completely from a
// voter, and serves its old state until then.

// pathState is the path at which a node serves its whole store, in the format of kv.Snapshot.
const pathState = "/node/state"

const (
	// maxStateBytes is the maximum size of a received store, as in package gossip.
	maxStateBytes = 1 << 30
	// stateTime is how long the transfer of a store may stall.
	stateTime = time.Minute
	// statesAtOnce is the maximum number of concurrent transfers.
	statesAtOnce = 4
)

// stateHandler returns the handler that sends this node's store to another node. slots is a semaphore for concurrent transfers.
func (m *member) stateHandler(slots chan struct{}) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		select {
		case slots <- struct{}{}:
			defer func() { <-slots }()
		default:
			http.Error(w, "too many nodes are fetching the store at once", http.StatusServiceUnavailable)
			return
		}
		_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(stateTime)) // without the deadline it would only wait longer
		w.Header().Set("Content-Type", "application/octet-stream")
		_, _ = m.store.Snapshot().WriteTo(w) // the receiver detects an incomplete snapshot
	}
}

// stateReader reads the store of the node at the other end of conn, which it closes.
type stateReader func(ctx context.Context, conn net.Conn, verify func(kv.Head) error) (*kv.Snapshot, error)

// readVoterState reads a store that will replace this node's. It fails unless the other node is a voter, because the signature of a
// store's head does not cover the entries.
func readVoterState(ctx context.Context, conn net.Conn, verify func(kv.Head) error) (*kv.Snapshot, error) {
	if peer, known := nodeauth.PeerOf(conn); !known || peer.Role != nodeauth.Voter {
		return nil, errors.Join(fmt.Errorf("node %s is not a voter, and the state is only accepted from voters", peer.Node), conn.Close())
	}
	return readState(ctx, conn, verify)
}

// readState reads the store of the node at the other end of conn, which it closes. verify checks the signature of the store's head.
func readState(ctx context.Context, conn net.Conn, verify func(kv.Head) error) (*kv.Snapshot, error) {
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	defer conn.Close()
	if err := conn.SetDeadline(time.Now().Add(stateTime)); err != nil {
		return nil, err
	}
	response, err := sendGet(ctx, conn, pathState)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		text, _ := io.ReadAll(io.LimitReader(response.Body, 200))
		return nil, fmt.Errorf("%s: %s: %.200s", pathState, response.Status, text)
	}
	snapshot, err := kv.ReadSnapshot(io.LimitReader(response.Body, maxStateBytes))
	if err != nil {
		return nil, errors.Join(err, ctx.Err())
	}
	if head := snapshot.Head(); head.Rev.Rev > 0 { // the head of an empty cluster is not signed
		return snapshot, verify(head)
	}
	return snapshot, nil
}
