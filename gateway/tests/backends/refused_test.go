package backends_test

import (
	"bufio"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"grapevine/gateway"
	"grapevine/gateway/gatewaytest"
	"grapevine/internal/testing/testutil"
	"grapevine/kv"
)

// If a response is refused, the reason appears in the log (at most once a minute), in a metric and in the
// cluster's status. This holds for an invalid head and for an invalid body.
func TestRefusedResponsesAreReported(t *testing.T) {
	store, err := kv.Open(kv.Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { store.Close() })
	log := new(testutil.Log)
	f := gatewaytest.StartWith(t, store, gateway.Options{Static: gatewaytest.Parse(t, ""), Logger: slog.New(slog.NewTextHandler(log, nil))})
	for _, row := range []struct{ id, response, reason, detail string }{
		{"head", "HTTP/1.1 200 OK\r\nContent-Length: 2\r\nContent-Length: 3\r\n\r\nabc", "many_content_lengths", "The message has more than one Content-Length."},
		{"body", "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nabc\r\n0\r\n\r\n", "bad_chunk_end", "A chunk's data is not followed by CRLF."},
		{"interim", strings.Repeat("HTTP/1.1 103 Early Hints\r\n\r\n", 11), "interim_flood", "more than 10 informational responses"},
		{"closed", "", "", ""}, // no response
	} {
		address := gatewaytest.TCP(t, func(conn net.Conn) {
			defer conn.Close()
			if _, err := http.ReadRequest(bufio.NewReader(conn)); err == nil {
				io.WriteString(conn, row.response)
			}
		})
		f.Put("gateway/clusters/"+row.id, fmt.Sprintf(`{"destinations":{"a":{"address":%q}}}`, address))
		f.Put("gateway/routes/"+row.id, fmt.Sprintf(`{"path":"/%s","cluster":%q}`, row.id, row.id))
		for range 3 {
			conn, err := net.Dial("tcp", f.Address)
			if err != nil {
				t.Fatal(err)
			}
			conn.SetDeadline(time.Now().Add(gatewaytest.WaitTimeout))
			fmt.Fprintf(conn, "GET /%s HTTP/1.1\r\nHost: a.test\r\nConnection: close\r\n\r\n", row.id)
			io.Copy(io.Discard, conn)
			conn.Close()
		}
		status, _ := f.Gateway.Table().Cluster(row.id)
		refused := status.Destinations[0].Refused
		if row.reason == "" {
			if refused != nil {
				t.Errorf("%s: got %+v", row.id, refused)
			}
			continue
		}
		f.AwaitMetric(t, fmt.Sprintf(`grapevine_upstream_refused_responses_total{cluster=%q,reason=%q}`, row.id, row.reason), 3)
		if refused == nil || refused.Count != 3 || refused.Reason != row.reason || refused.Detail != row.detail || refused.At.IsZero() {
			t.Errorf("%s: got %+v", row.id, refused)
		}
		log.Await(t, row.reason+": "+row.detail)
	}
}
