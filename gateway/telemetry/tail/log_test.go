package tail_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/gateway/exchange"
	"grapevine/gateway/telemetry/tail"
	"grapevine/internal/testing/testutil"
)

// request returns a finished exchange. Without a code, its response is a backend's.
func request(route string, status int, code, id string) *exchange.Exchange {
	x := &exchange.Exchange{Route: route, Reason: code, CorrelationID: id, Started: time.Now(), OriginalTarget: []byte("/")}
	x.Response.Status, x.Request.Client = status, netip.MustParseAddr("::ffff:192.0.2.7")
	return x
}

func newRecorder() (*tail.Recorder, *testutil.Log) {
	log := new(testutil.Log)
	return tail.NewRecorder(slog.New(slog.NewTextHandler(log, nil))), log
}

func TestFloodIsCountedAndHidesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, log := newRecorder()
		go r.Run(t.Context())
		for i := range 1000 {
			r.Finished(request("", 404, "no_route", fmt.Sprint("scan", i)), nil)
			r.Finished(request(fmt.Sprint("r", i), 401, "token_missing", ""), nil)
		}
		r.Finished(request("shop", 504, "timeout", "wanted"), nil)
		r.Finished(request("shop", 500, "", "backend"), nil)
		r.Finished(request("shop", 0, "client_gone", "left"), context.Canceled)
		synctest.Wait()
		if log.Count("no_route") != 5 || log.Count("token_missing") != 21 || log.Count("route=shop") != 1 || log.Count("=wanted") != 1 {
			t.Fatalf("got:\n%s", log)
		}
		<-time.After(21 * time.Second)
		if len(log.Lines("suppressed=995", "scan999")) != 1 || log.Count("suppressed=979") != 1 || log.Count("suppressed=") != 2 {
			t.Fatalf("after the flood:\n%s", log)
		}
		r.Finished(request("", 404, "no_route", "later"), nil)
		synctest.Wait()
		testutil.Contains(t, log.String(), "=later")
	})
}

func TestInventedCodesAreBounded(t *testing.T) {
	r, log := newRecorder()
	for i := range 10000 {
		r.Finished(request("r", 400, fmt.Sprint("code", i), ""), nil)
	}
	r.Flush()
	if n := log.Count("\n"); n > 140 {
		t.Errorf("got %d lines", n)
	}
}

func TestCredentialsAreHidden(t *testing.T) {
	const token = "Zx81Kq07Lm55Pw93Tt"
	for _, row := range []struct{ host, target, cause, want string }{
		{target: "/a?key=hunter2&hunter2&" + token + "=1", want: `path="/a?key=***&***&***=***"`},
		{target: "/reset/" + token + "/x;s=hunter2#hunter2", want: "path=/reset/***/x;***"},
		{target: "http://me:hunter2@a.test/", want: "http://***@a.test/"},
		{host: "me:hunter2@a.test", cause: `host "me:hunter2@a.test" is not valid`, want: "host=***@a.test"},
		{cause: `Get "https://me:hunter2@a.test/` + token + `?k=hunter2": EOF`, want: `https://***@a.test/***?k=***`},
		{cause: `path "/` + token + `/%5C": no`, want: `/***/%5C`},
		{target: "/\x1b[2J\n\xff" + strings.Repeat("/a", 9000), want: `/\\x1b[2J\\n`},
	} {
		r, log := newRecorder()
		x := request("", 400, "bad_path", "")
		x.OriginalHost, x.OriginalTarget, x.Cause = []byte(row.host), []byte(row.target), errors.New(row.cause)
		r.Finished(x, nil)
		r.Flush()
		if got := log.String(); !strings.Contains(got, row.want) || strings.Contains(got, "hunter2") || strings.Contains(got, token) || len(got) > 600 {
			t.Errorf("got %s, want %s", got, row.want)
		}
	}
}
