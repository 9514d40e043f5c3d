package http2_test

import (
	"bytes"
	"io"
	"log/slog"
	"net"
	"net/http"
	"runtime/debug"
	"strings"
	"testing"

	xhttp2 "golang.org/x/net/http2"

	"grapevine/gateway/exchange"
	"grapevine/gateway/http1"
	"grapevine/gateway/http2"
	"grapevine/gateway/overload/inflight"
	"grapevine/gateway/overload/pressure"
	"grapevine/internal/testing/testutil"
)

// serveUnderPressure starts a server that is short of memory whenever the guard is on. At first, it is off.
func serveUnderPressure(t *testing.T, handler exchange.HandlerFunc) (address string, guard *pressure.Guard) {
	guard = pressure.New(1000<<30, func() int64 { return 680 << 30 })
	go guard.Run(t.Context(), slog.New(slog.DiscardHandler))
	testutil.Eventually(t, "the memory is short", func() bool { return guard.Level() == pressure.Short })
	guard.Enable(false)
	limits := http1.Limits{Budget: &inflight.Budget{Memory: guard}}
	return listen(t, &http2.Server{Handler: handler, Limits: func() http1.Limits { return limits }}), guard
}

func TestPressureNarrowsTheWindowsOfOpenConnections(t *testing.T) {
	address, guard := serveUnderPressure(t, echo)
	c := dial(t, address)
	for _, want := range []uint32{32 << 10, 256 << 10} {
		guard.Enable(!guard.On())
		c.must(c.framer.WritePing(false, [8]byte{}))
		frame, err := c.framer.ReadFrame()
		c.must(err)
		settings, is := frame.(*xhttp2.SettingsFrame)
		if !is {
			t.Fatalf("got %v, want settings", frame)
		}
		if got, _ := settings.Value(xhttp2.SettingInitialWindowSize); got != want {
			t.Errorf("the window has %d bytes, want %d", got, want)
		}
		c.next() // the acknowledgement
	}
}

func TestUploadsOutlastChangesOfPressure(t *testing.T) {
	guards := make(chan *pressure.Guard, 1)
	address, guard := serveUnderPressure(t, func(x *exchange.Exchange) {
		guard := <-guards
		var body bytes.Buffer
		for size := int64(1000); ; size += size / 3 {
			if _, err := io.CopyN(&body, x.Request.Body, size); err != nil {
				stream(x, &body)
				return
			}
			guard.Enable(!guard.On())
		}
	})
	guards <- guard
	conn, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	sent := bytes.Repeat([]byte("0123456"), 2<<20)
	if _, got := post(t, newClient(t, conn), "http://"+address, bytes.NewReader(sent)); !bytes.Equal(got, sent) {
		t.Errorf("%d of %d bytes have arrived", len(got), len(sent))
	}
}

func TestNoWorkerIsReusedUnderPressure(t *testing.T) {
	nameGoroutine := exchange.HandlerFunc(func(x *exchange.Exchange) { text(x, strings.Fields(string(debug.Stack()))[1]) })
	address, guard := serveUnderPressure(t, nameGoroutine)
	limits := http1.Limits{Budget: &inflight.Budget{Memory: guard}}
	http1Address := accept(t, &http1.Server{Handler: nameGoroutine, Limits: func() http1.Limits { return limits }})
	for address, client := range map[string]*http.Client{
		address:      newClient(t, nil),
		http1Address: {Transport: &http.Transport{DisableKeepAlives: true}},
	} {
		isReused := func() bool {
			const requests = 100
			goroutines := map[string]bool{}
			for range requests {
				_, id := fetch(t, client, "http://"+address)
				goroutines[id] = true
			}
			return len(goroutines) < requests
		}
		guard.Enable(false)
		testutil.Eventually(t, "workers are reused", isReused)
		guard.Enable(true)
		testutil.Eventually(t, "workers end", func() bool { return !isReused() })
	}
}
