package main

import (
	"context"
	"errors"
	"io"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	testgrpc "google.golang.org/grpc/interop/grpc_testing"
	"google.golang.org/grpc/metadata"
	grpcstatus "google.golang.org/grpc/status"

	"grapevine/internal/testing/testutil"
)

// Metadata keys of the calls that a backend never answers.
const (
	cancelAfterBeginKey = "key1" // gRPC's client sends it only in the case cancel_after_begin
	observedCallKey     = "observed"
)

// heldCalls receives the backend's side of each call of checkCancellation.
type heldCalls chan heldCall

type heldCall struct {
	requestEnded <-chan error // the result of reading the first message
	canceled     <-chan struct{}
}

// intercept keeps the calls that their clients will cancel open until then. In cancel_after_begin, gRPC's client cancels in
// another goroutine while it ends its request, so a response could arrive first.
func (h heldCalls) intercept(server any, stream grpc.ServerStream, _ *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
	ctx := stream.Context()
	switch {
	case metadata.ValueFromIncomingContext(ctx, observedCallKey) != nil:
		requestEnded := make(chan error, 1)
		select {
		case h <- heldCall{requestEnded, ctx.Done()}:
			requestEnded <- stream.RecvMsg(new(testgrpc.StreamingInputCallRequest))
		case <-ctx.Done():
		}
	case metadata.ValueFromIncomingContext(ctx, cancelAfterBeginKey) == nil:
		return handler(server, stream)
	}
	<-ctx.Done()
	return ctx.Err()
}

// checkCancellation repeats cancel_after_begin in a fixed order, and checks that the backend sees the cancellation. gRPC's client
// can't show that: it may cancel before the call has reached the backend, and its exit closes the connection.
func (h heldCalls) checkCancellation(t *testing.T, conn *grpc.ClientConn, endsRequest bool) {
	ctx, cancel := context.WithCancel(t.Context()) // a deadline would also end the backend's call
	defer cancel()
	stream, err := testgrpc.NewTestServiceClient(conn).StreamingInputCall(metadata.AppendToOutgoingContext(ctx, observedCallKey, "1"))
	if err != nil {
		t.Fatal(err)
	}
	call := testutil.Receive(t, "the call at the backend", h)
	if endsRequest {
		_ = stream.CloseSend() // it always returns nil
	} else {
		cancel()
	}
	err = testutil.Receive(t, "the end of the request at the backend", call.requestEnded)
	if isComplete := errors.Is(err, io.EOF); isComplete != endsRequest {
		t.Errorf("the backend's read returned %v; want EOF if and only if the client has ended its request", err)
	}
	cancel()
	testutil.Receive(t, "the cancellation at the backend", call.canceled)
	if err := stream.RecvMsg(new(testgrpc.StreamingInputCallResponse)); grpcstatus.Code(err) != codes.Canceled {
		t.Errorf("the client got %v; want Canceled", err)
	}
}

func dialGRPC(t *testing.T, port string, security credentials.TransportCredentials) *grpc.ClientConn {
	t.Helper()
	conn, err := grpc.NewClient("passthrough:///127.0.0.1:"+port, grpc.WithTransportCredentials(security))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return conn
}
