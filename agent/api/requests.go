package api

import (
	"context"
	"net"

	"grapevine/internal/operation"
)

// These names are declared in an internal package, because the operations of features use them too.

type (
	// Door is the kind of listener that a request came through.
	Door = operation.Door
	// Problem is the document of every error (RFC 9457), as application/problem+json.
	Problem = operation.Problem
	// Applied is the receipt of a write: how many of the live nodes serve it, if the request waited for them.
	Applied = operation.Applied
	// Share is the part of the live nodes for which a write waits: Nobody, Local, or a percentage from 1 to 100.
	Share = operation.Share
	// Nothing is the body of a request without parameters: an empty object. It may be omitted on the unix socket.
	Nothing = operation.Nothing
)

const (
	// Socket is the unix socket, and TCP the loopback listener. Remote is the listener that other hosts can reach, with a token
	// or a client certificate. Peers is for authenticated nodes of the cluster.
	Socket, TCP, Remote, Peers = operation.Socket, operation.TCP, operation.Remote, operation.Peers

	// Nobody means that a write only has to be durable. Local is the node that received it, and Everybody all live nodes.
	Nobody, Local, Everybody = operation.Nobody, operation.Local, operation.Everybody

	// AuthorHeader and RoleHeader contain the author and the role of a request that another node has forwarded. UserHeader has
	// the user name that a client on TCP claims, which is not verified.
	AuthorHeader, RoleHeader, UserHeader = operation.AuthorHeader, operation.RoleHeader, operation.UserHeader
)

// ParseShare parses none, local, all, or a percentage such as 50%.
func ParseShare(word string) (Share, error) { return operation.ParseShare(word) }

// ConnContext is for the servers of an API. It determines the author once for each connection.
func ConnContext(ctx context.Context, conn net.Conn) context.Context {
	return operation.ConnContext(ctx, conn)
}

// Author returns the author of the request in ctx, or "" if it is unknown.
func Author(ctx context.Context) string { return operation.Author(ctx) }
