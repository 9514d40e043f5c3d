package main

import (
	"bufio"
	"context"
	"fmt"
	"hash/crc32"
	"io"
	"math/rand/v2"
	"net/http"
	"strings"
	"testing"
	"time"

	"grapevine/internal/testing/testutil"

	"github.com/coder/websocket"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	testgrpc "google.golang.org/grpc/interop/grpc_testing"
	grpcstatus "google.golang.org/grpc/status"
)

const grpcService = "/grpc.testing.TestService"

// tunnelService is a service below /warehouse, with checks of each kind of traffic.
type tunnelService struct {
	waiting  chan struct{}  // a request for /wait has arrived
	proceed  chan struct{}  // lets /wait or /events continue
	canceled chan time.Time // a request for /wait was canceled
}

func newTunnelService() *tunnelService {
	return &tunnelService{make(chan struct{}, 1), make(chan struct{}, 1), make(chan time.Time, 1)}
}

// largeBody is larger than the flow control windows of a stream.
func largeBody() io.Reader {
	size := int64(6 << 20)
	if long {
		size = 1 << 30
	}
	return io.LimitReader(rand.NewChaCha8([32]byte{}), size)
}

func checksumOf(r io.Reader) string {
	sum := crc32.NewIEEE()
	n, err := io.Copy(sum, r)
	return fmt.Sprintf("%d bytes, CRC %x, error %v", n, sum.Sum32(), err)
}

func (s *tunnelService) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	switch strings.TrimPrefix(r.URL.Path, "/warehouse") {
	case "/upload":
		io.WriteString(w, checksumOf(r.Body))
	case "/download":
		io.Copy(w, largeBody())
	case "/events":
		w.Header().Set("Content-Type", "text/event-stream")
		io.WriteString(w, "data: 1\n\n")
		w.(http.Flusher).Flush()
		s.wait(r)
		io.WriteString(w, "data: 2\n\n")
	case "/wait":
		s.waiting <- struct{}{}
		s.wait(r)
	case "/socket":
		if c, err := websocket.Accept(w, r, nil); err == nil {
			conn := websocket.NetConn(r.Context(), c, websocket.MessageText)
			io.Copy(conn, conn)
			c.CloseNow()
		}
	case "/panic":
		panic("a secret")
	default:
		fmt.Fprint(w, r.RequestURI, " from ", r.Header["X-Forwarded-For"])
	}
}

func (s *tunnelService) wait(r *http.Request) {
	select {
	case <-s.proceed:
	case <-r.Context().Done():
		s.canceled <- time.Now()
	}
}

func (s *tunnelService) checkAll(t *testing.T, nodes []*clusterNode) {
	for _, n := range nodes {
		t.Run(n.name, func(t *testing.T) {
			s.checkTargets(t, n)
			s.checkBodies(t, n)
			s.checkEvents(t, n)
			s.checkCancellation(t, n)
			s.checkWebSocket(t, n)
			checkGRPC(t, n)
		})
	}
}

func (s *tunnelService) checkTargets(t *testing.T, n *clusterNode) {
	for _, rest := range []string{"a%2Fb", "a%252Fb", "%3F%23%25", "a;b=c", "a?b=//c", "a?b=%zz;c&d", "a?"} {
		want := "/warehouse/" + rest + " from [127.0.0.1]"
		if got, err := askOnce(n.proxy, "/warehouse/"+rest); got != want {
			t.Errorf("got %q, %v; want %q", got, err, want)
		}
	}
}

// openBody returns the body of a successful response.
func (s *tunnelService) openBody(t *testing.T, n *clusterNode, method, path string, body io.Reader) io.Reader {
	t.Helper()
	request, _ := http.NewRequestWithContext(t.Context(), method, "http://"+n.proxy+"/warehouse"+path, body)
	response, err := (&http.Client{Timeout: waitTimeout}).Do(request)
	if err != nil || response.StatusCode != http.StatusOK {
		t.Fatalf("%s: %v, %v", path, response, err)
	}
	t.Cleanup(func() { response.Body.Close() })
	return response.Body
}

func (s *tunnelService) checkBodies(t *testing.T, n *clusterNode) {
	want := checksumOf(largeBody())
	if got, err := io.ReadAll(s.openBody(t, n, "POST", "/upload", largeBody())); string(got) != want {
		t.Errorf("upload: %s, %v; want %s", got, err, want)
	}
	if got := checksumOf(s.openBody(t, n, "GET", "/download", nil)); got != want {
		t.Errorf("download: %s; want %s", got, want)
	}
}

// A handler that does not read its body must not block other uploads on the same connection.
func (s *tunnelService) checkStalledUpload(t *testing.T, n *clusterNode) {
	ctx, leave := context.WithCancel(t.Context())
	defer leave()
	request, _ := http.NewRequestWithContext(ctx, "POST", "http://"+n.proxy+"/warehouse/wait", largeBody())
	go http.DefaultClient.Do(request)
	testutil.Receive(t, "waiting", s.waiting)
	s.checkBodies(t, n)
	s.proceed <- struct{}{}
}

// The service sends the second event only after the client has received the first.
func (s *tunnelService) checkEvents(t *testing.T, n *clusterNode) {
	events := bufio.NewReader(s.openBody(t, n, "GET", "/events", nil))
	first, _ := events.ReadString('\n')
	s.proceed <- struct{}{}
	if rest, err := io.ReadAll(events); first+string(rest) != "data: 1\n\ndata: 2\n\n" {
		t.Errorf("events: %q, %q, %v", first, rest, err)
	}
}

func (s *tunnelService) checkCancellation(t *testing.T, n *clusterNode) {
	ctx, leave := context.WithCancel(t.Context())
	defer leave()
	request, _ := http.NewRequestWithContext(ctx, "GET", "http://"+n.proxy+"/warehouse/wait", nil)
	go http.DefaultClient.Do(request)
	testutil.Receive(t, "waiting", s.waiting)
	left := time.Now()
	leave()
	select {
	case canceled := <-s.canceled:
		t.Logf("the handler was canceled %v after the client left", canceled.Sub(left))
	case <-time.After(90 * time.Second): // before the route's timeout, which cancels it too
		t.Fatal("the handler was not canceled")
	}
}

func (s *tunnelService) checkWebSocket(t *testing.T, n *clusterNode) {
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	c, _, err := websocket.Dial(ctx, "ws://"+n.proxy+"/warehouse/socket", nil)
	if err != nil {
		t.Fatal(err)
	}
	defer c.CloseNow()
	if err := c.Write(ctx, websocket.MessageText, []byte("hello")); err != nil {
		t.Fatal(err)
	}
	if _, got, err := c.Read(ctx); string(got) != "hello" {
		t.Errorf("WebSocket: %q, %v", got, err)
	}
}

// checkGRPC makes a bidirectional call that ends with a status in its trailers, and a call that fails at once.
func checkGRPC(t *testing.T, n *clusterNode) {
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	conn, err := grpc.NewClient("passthrough:///"+n.proxy, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	client := testgrpc.NewTestServiceClient(conn)
	stream, err := client.FullDuplexCall(ctx)
	if err != nil {
		t.Fatal(err)
	}
	for _, size := range []int32{1, 100_000} {
		_ = stream.Send(&testgrpc.StreamingOutputCallRequest{ResponseParameters: []*testgrpc.ResponseParameters{{Size: size}}}) // Recv returns the error
		if got, err := stream.Recv(); len(got.GetPayload().GetBody()) != int(size) {
			t.Fatalf("gRPC: no message of %d bytes: %v", size, err)
		}
	}
	notFound := &testgrpc.EchoStatus{Code: int32(codes.NotFound)}
	_ = stream.Send(&testgrpc.StreamingOutputCallRequest{ResponseStatus: notFound})
	if _, err := stream.Recv(); grpcstatus.Code(err) != codes.NotFound {
		t.Errorf("gRPC stream: %v; want NotFound", err)
	}
	if _, err := client.UnaryCall(ctx, &testgrpc.SimpleRequest{ResponseStatus: notFound}); grpcstatus.Code(err) != codes.NotFound {
		t.Errorf("gRPC call: %v; want NotFound", err)
	}
}
