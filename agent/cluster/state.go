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

// A node that switches to another history first reads it completely from a voter. Until then it serves its own.

// pathState returns the whole store, in the format of kv.Snapshot.
const pathState = "/node/state"

const (
	// maxStateBytes is the maximum size of a received store, as in package gossip.
	maxStateBytes = 1 << 30
	// stateTime is how long the transfer of a store may stall.
	stateTime = time.Minute
	// statesAtOnce is the maximum number of concurrent transfers.
	statesAtOnce = 4
)

// giveState sends this node's store to another node.
func (m *member) giveState(places chan struct{}) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		select {
		case places <- struct{}{}:
			defer func() { <-places }()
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

// takeState is readState for a state that will replace this node's. It accepts only voters, because the
// signature of a head does not cover the entries.
func takeState(ctx context.Context, conn net.Conn, verify func(kv.Head) error) (*kv.Snapshot, error) {
	if peer, known := nodeauth.PeerOf(conn); !known || peer.Role != nodeauth.Voter {
		return nil, errors.Join(fmt.Errorf("node %s is not a voter, and the state is only accepted from voters", peer.Node), conn.Close())
	}
	return readState(ctx, conn, verify)
}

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
