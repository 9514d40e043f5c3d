//go:build linux

package hosts

import (
	"context"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"grapevine/internal/base/sleep"
	"grapevine/internal/testing/hosttest"
	"grapevine/internal/testing/programs"
	"grapevine/internal/testing/testutil"
)

// downloadSize is the length of the response to /download. The kernel can buffer much of it.
const downloadSize = 2_500_000

// startPair starts two nodes in front of a service on a third host, and returns the one that can be drained. With floats, that
// one has the floating address.
func startPair(t *testing.T, network *hosttest.Network, floats bool) (*node, *process) {
	office := network.Add()
	backend := start(t, office, service("shop", ":3000")...)
	stays, goes := newNode(t, network.Add()), newNode(t, network.Add())
	stays.port, goes.port = "80", "80"
	stays.run().cli("config", "set", "gateway/routes/shop", "path=/{**rest},timeout=10m,backends=http://"+office.IP+":3000")
	goes.run("--join", stays.token()).await("/shop", "shop")
	if floats {
		shareAddress(t, goes, stays)
	}
	return goes, backend
}

// shareAddress gives the floating address to one node's host, and moves it to the other's once that node is not ready. Unlike
// keepalived, it moves nothing because a busy machine has delayed a probe.
func shareAddress(t *testing.T, from, to *node) {
	const address = floatingIP + "/32 dev eth0"
	from.awaitReady()
	from.Configure("address add " + address)
	moved := false
	repeat(t, 200*time.Millisecond, func(context.Context) {
		if moved {
			return
		}
		if status, _ := fetch(from.url("/ready")); status == http.StatusServiceUnavailable {
			from.Configure("address del " + address)
			to.Configure("address add " + address)
			moved = true
		}
	})
}

// drainAndPowerOff returns the output of the drain.
func (n *node) drainAndPowerOff() string {
	output := n.cli("drain", "--timeout", "1m")
	n.PowerOff()
	return output
}

func TestDrainWaitsForASlowDownload(t *testing.T) {
	t.Parallel()
	for name, floats := range map[string]bool{"own address": false, "floating address": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			hosttest.Run(t, func(network *hosttest.Network) {
				n, _ := startPair(t, network, floats)
				url := n.url("/download")
				if floats {
					url = "http://" + floatingIP + "/download"
				}
				response, err := (&http.Client{Transport: client.Transport, Timeout: 5 * time.Minute}).Get(url)
				if err != nil {
					t.Fatal(err)
				}
				defer response.Body.Close()
				var got int64
				var reading sync.WaitGroup
				reading.Go(func() {
					for err == nil && sleep.For(t.Context(), 100*time.Millisecond) {
						var part int64
						part, err = io.CopyN(io.Discard, response.Body, 10_000)
						got += part
					}
				})
				n.drainAndPowerOff()
				reading.Wait()
				if got != downloadSize {
					t.Errorf("the client got %d of %d bytes: %v", got, downloadSize, err)
				}
			})
		})
	}
}

func TestDrainNamesAClientThatReadsNothing(t *testing.T) {
	t.Parallel()
	hosttest.Run(t, func(network *hosttest.Network) {
		n, _ := startPair(t, network, false)
		response, err := (&http.Client{Transport: client.Transport}).Get(n.url("/endless"))
		if err != nil {
			t.Fatal(err)
		}
		defer response.Body.Close()
		testutil.Contains(t, n.cli("drain", "--timeout", "1m"), "responses on 1 connections, whose clients have stopped reading")
	})
}

func TestDrainWaitsForTheProcessFromBeforeARestart(t *testing.T) {
	t.Parallel()
	hosttest.Run(t, func(network *hosttest.Network) {
		n, backend := startPair(t, network, false)
		n.agent.stop()
		n.launch(newFloating(t).supervised(programs.Path(t, "agent")))
		n.await("/shop", "shop")
		release, answers := t.TempDir()+"/release", make(chan string, 1)
		go func() {
			_, body := fetch(n.url("/report?until=" + release))
			answers <- body
		}()
		backend.Log.Await(t, "holding a request")
		n.cli("restart")
		drain := start(t, n.Host, n.command("drain", "--timeout", "1m")...)
		drain.Log.Await(t, "waiting for the process from before the restart")
		writeFile(t, release, "", 0o600)
		if got := testutil.Receive(t, "the response", answers); got != "shop" {
			t.Errorf("got %q, want shop", got)
		}
		drain.Log.Await(t, "can be switched off")
	})
}

// repeat calls f with pauses until the test ends, or stop is called.
func repeat(t *testing.T, pause time.Duration, f func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		for ok := true; ok; ok = sleep.For(ctx, pause) {
			f(ctx)
		}
	})
	t.Cleanup(running.Wait)
	return cancel
}

func TestDrainWaitsForARareProber(t *testing.T) {
	t.Parallel()
	hosttest.Run(t, func(network *hosttest.Network) {
		n, _ := startPair(t, network, false)
		var passed, refused atomic.Int64
		stop := repeat(t, 10*time.Second, func(context.Context) {
			switch status, _ := fetch(n.url("/health/ready")); status {
			case http.StatusOK:
				passed.Add(1)
			case http.StatusServiceUnavailable:
				refused.Add(1)
			}
		})
		testutil.Eventually(t, "two probes have passed", func() bool { return passed.Load() >= 2 })
		testutil.Contains(t, n.cli("drain", "--timeout", "1m"), "waiting for the readiness probes of ")
		if got := refused.Load(); got < 3 {
			t.Errorf("the drain has ended after %d refused probes, want 3", got)
		}

		n.cli("undrain")
		passed.Store(0)
		testutil.Eventually(t, "a probe has passed again", func() bool { return passed.Load() > 0 })
		began := time.Now()
		start(t, n.Host, n.command("drain", "--timeout", "1m")...).Log.Await(t, "waiting for ")
		n.agent.Kill()
		n.launch([]string{programs.Path(t, "agent")})
		testutil.Eventually(t, "the new process has finished the drain", func() bool {
			command := n.command("drain", "--timeout", "1m")
			return sleep.For(t.Context(), time.Second) && n.Command(command[0], command[1:]...).Run() == nil
		})
		stop()
		if took := time.Since(began); took < 30*time.Second {
			t.Errorf("with a new process, the drain has ended after %s, want the time of three probes", took)
		}
	})
}

// The first attempt fails because of a response whose client keeps its connection, and because of the polls. One of those begins
// before each later attempt.
func TestFloatingAddressMovesDespiteLongPolls(t *testing.T) {
	t.Parallel()
	hosttest.Run(t, func(network *hosttest.Network) {
		n, backend := startPair(t, network, true)
		first, never := t.TempDir()+"/first", t.TempDir()+"/never"
		keeping := &http.Transport{}
		defer keeping.CloseIdleConnections()
		begun, err := (&http.Client{Transport: keeping}).Get("http://" + floatingIP + "/stream?until=" + first)
		if err != nil {
			t.Fatal(err)
		}
		defer begun.Body.Close()
		command := n.command("drain", "--timeout", "1m")
		drain := start(t, n.Host, command...)
		drain.Log.Await(t, "long requests at the floating address")

		unencrypted := new(http.Protocols)
		unencrypted.SetUnencryptedHTTP2(true)
		responses := make(chan *http.Response, 2)
		for _, transport := range []*http.Transport{{}, {Protocols: unencrypted}} {
			go func() {
				request, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+floatingIP+"/poll?until="+never, nil)
				response, err := transport.RoundTrip(request)
				if err != nil {
					response = &http.Response{Status: err.Error(), Body: http.NoBody}
				}
				responses <- response
			}()
		}
		backend.Await(t, "the polls have arrived", func() bool { return backend.Log.Count("holding a request") == 3 })
		writeFile(t, first, "", 0o600)
		if body, err := io.ReadAll(begun.Body); string(body) != "shop" {
			t.Errorf("the response that had begun: got %q and %v, want shop", body, err)
		}
		for range cap(responses) {
			response := testutil.Receive(t, "a response to a poll", responses)
			response.Body.Close()
			if response.StatusCode != http.StatusTemporaryRedirect || !strings.HasSuffix(response.Header.Get("Location"), never) {
				t.Errorf("a poll got %s and %v, want 307 to its own URL", response.Status, response.Header)
			}
		}
		drain.Log.Await(t, "can be switched off")
	})
}
